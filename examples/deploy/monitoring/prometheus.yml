rule_files:
  - alerts.yml

scrape_configs:
  # One job for each cluster, with a name that begins with "viewstamp". Scrape every node, not a load balancer.
  - job_name: viewstamp
    scrape_interval: 15s
    authorization:
      # The metrics of a machine's calls need the right to read it. Repeat --allow for each of your machines:
      # viewstamp credential --subject prometheus --allow 'MACHINE:read:*' > credential
      credentials_file: credential
    static_configs:
      - targets: ["10.0.0.1:7001", "10.0.0.2:7001", "10.0.0.3:7001"]

  # The processes of "viewstamp snapshot schedule --metrics". The name must begin with "snapshots-viewstamp".
  - job_name: snapshots-viewstamp
    static_configs:
      - targets: ["10.0.0.1:7100"]
