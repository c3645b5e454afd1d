# norikv-vizd in Kubernetes, with its history in a volume and with tokens. docs/howto/operations.md describes the steps:
#
#     kubectl create namespace norikv-vizd
#     kubectl -n norikv-vizd create secret generic vizd-tokens --from-file=tokens --from-file=publish-tokens
#     kubectl -n norikv-vizd apply -f deploy/examples/kubernetes.yaml

apiVersion: v1
kind: Service
metadata:
  name: vizd
  labels:
    app.kubernetes.io/name: norikv-vizd
spec:
  selector:
    app.kubernetes.io/name: norikv-vizd
  ports:
    - name: http
      port: 9090
      targetPort: http
    - name: grpc
      port: 9091
      targetPort: grpc
      appProtocol: kubernetes.io/h2c
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: vizd
  labels:
    app.kubernetes.io/name: norikv-vizd
spec:
  serviceName: vizd
  # Each daemon has its own log. Several daemons need --redis-url: see docs/howto/scale-out.md.
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: norikv-vizd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: norikv-vizd
    spec:
      # Otherwise Kubernetes sets VIZD_PORT and similar variables for the Service "vizd".
      enableServiceLinks: false
      automountServiceAccountToken: false
      # A drain takes up to 20 s.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # The owner of the files in both volumes.
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: vizd
          # Built from deploy/Containerfile, and pushed to a registry that the cluster can read. Put in its name and tag.
          image: registry.example/norikv-vizd:VERSION
          env:
            # As --watch: a headless Service of the nodes. See docs/howto/watching.md.
            - name: VIZD_WATCH
              value: norikv-nodes.norikv.svc.cluster.local
            - name: VIZD_DATA_DIR
              value: /var/lib/norikv-vizd
            - name: VIZD_BUFFER_MB
              value: "512"
            - name: VIZD_KEEP_INCIDENTS_MB
              value: "1024"
            # The names of the Service, and that of an Ingress.
            - name: VIZD_ALLOWED_HOSTS
              value: vizd,vizd.norikv-vizd,vizd.norikv-vizd.svc,vizd.norikv-vizd.svc.cluster.local,vizd.example
            # The network of the pods of an Ingress controller, for its X-Forwarded-For:
            # - name: VIZD_TRUSTED_PROXIES
            #   value: 10.244.0.0/16
            - name: VIZD_TOKEN_FILE
              value: /etc/norikv-vizd/tokens
            - name: VIZD_PUBLISH_TOKEN_FILE
              value: /etc/norikv-vizd/publish-tokens
          ports:
            - name: http
              containerPort: 9090
            - name: grpc
              containerPort: 9091
          # A large history takes time to open.
          startupProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 2
            failureThreshold: 60
          # Not /ready, which fails when the disk is full. The only pod must stay in the Service, so that its page can say so.
          readinessProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 200m
              memory: 512Mi
            limits:
              # VIZD_BUFFER_MB and 512 MiB.
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: history
              mountPath: /var/lib/norikv-vizd
            - name: tokens
              mountPath: /etc/norikv-vizd
              readOnly: true
      volumes:
        - name: tokens
          secret:
            secretName: vizd-tokens
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: history
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            # VIZD_BUFFER_MB, 1.5 times VIZD_KEEP_INCIDENTS_MB, and 320 MiB.
            storage: 3Gi
