apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - viewstamp.yaml
images:
  # Replace this by the image that you built from ../docker/Dockerfile.
  - name: viewstamp
    newName: registry.example/viewstamp
    newTag: "1"
