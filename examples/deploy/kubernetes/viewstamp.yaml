# Gives each pod a stable name, by which the nodes reach each other.
apiVersion: v1
kind: Service
metadata:
  name: viewstamp-peers
spec:
  clusterIP: None
  # A pod becomes ready by talking to the others, so their names must resolve before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: viewstamp
  ports:
    - name: viewstamp
      port: 7001
---
# The address for clients: ws://viewstamp:7001.
apiVersion: v1
kind: Service
metadata:
  name: viewstamp
spec:
  selector:
    app.kubernetes.io/name: viewstamp
  ports:
    - name: viewstamp
      port: 7001
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: viewstamp
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: viewstamp
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: viewstamp
spec:
  serviceName: viewstamp-peers
  # This must match VIEWSTAMP_CLUSTER. To change the size of a running cluster, use "viewstamp members".
  replicas: 3
  # A new cluster needs all pods before any is ready. With OrderedReady, the second pod would never start.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update may stop a pod while another is unready. README.md has the loop that replaces it.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      app.kubernetes.io/name: viewstamp
  template:
    metadata:
      labels:
        app.kubernetes.io/name: viewstamp
    spec:
      automountServiceAccountToken: false
      # Service links would add variables that begin with VIEWSTAMP_.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          # In production, make this requiredDuringSchedulingIgnoredDuringExecution.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: viewstamp
      containers:
        - name: viewstamp
          image: viewstamp
          args: [serve, --json]
          env:
            - name: VIEWSTAMP_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: VIEWSTAMP_CLUSTER
              value: >-
                viewstamp-0=ws://viewstamp-0.viewstamp-peers.$(NAMESPACE).svc:7001
                viewstamp-1=ws://viewstamp-1.viewstamp-peers.$(NAMESPACE).svc:7001
                viewstamp-2=ws://viewstamp-2.viewstamp-peers.$(NAMESPACE).svc:7001
            - name: VIEWSTAMP_SECRET_FILE
              value: /etc/viewstamp/secret
            # The default quota on state is derived from the heap limit.
            - name: NODE_OPTIONS
              value: --max-old-space-size=512
          ports:
            - name: viewstamp
              containerPort: 7001
          # A node opens its port only after it has read its data. This allows ten minutes.
          startupProbe:
            httpGet:
              path: /livez
              port: viewstamp
            periodSeconds: 2
            failureThreshold: 300
          # Not /readyz: restarting a node does not bring back a lost majority.
          livenessProbe:
            httpGet:
              path: /livez
              port: viewstamp
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Three failures in a row, so that an ordinary view change does not empty the service.
          readinessProbe:
            httpGet:
              path: /readyz
              port: viewstamp
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # There is no CPU limit, because a throttled node looks like a failed one.
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/viewstamp
            - name: secret
              mountPath: /etc/viewstamp
              readOnly: true
      volumes:
        - name: secret
          secret:
            secretName: viewstamp
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
