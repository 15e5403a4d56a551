# Gateways behind a Service. An Ingress terminates TLS and must pass WebSockets and the Host header.
# See docs/guides/deployment.md for the secret `reelhost`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: reelhost-gateway
spec:
  replicas: 3
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: { app: reelhost-gateway }
  template:
    metadata:
      labels: { app: reelhost-gateway }
    spec:
      # 5 s to leave the Service's endpoints, and 5 s to disconnect its runners.
      terminationGracePeriodSeconds: 30
      securityContext:
        {
          runAsNonRoot: true,
          runAsUser: 1000,
          runAsGroup: 1000,
          fsGroup: 1000,
          seccompProfile: { type: RuntimeDefault },
        }
      containers:
        - name: gateway
          image: reelhost
          args:
            - gateway
            - --host=0.0.0.0
            - --database=postgres://reelhost@database/reelhost
            - --public-url=https://gateway.example.com
            - --bucket=https://s3.example.com/videos
            - --internal-token-file=/secrets/internal-token
            - --pool-credential-file=/secrets/pool-credential
            # The pods of the ingress. Write the range of your cluster.
            - --trusted-proxy=10.0.0.0/8
          env:
            - name: PGPASSWORD
              valueFrom: { secretKeyRef: { name: reelhost, key: database-password } }
            - name: AWS_REGION
              value: auto # the bucket's region; an Amazon endpoint names its own
            - name: AWS_ACCESS_KEY_ID
              valueFrom: { secretKeyRef: { name: reelhost, key: bucket-key } }
            - name: AWS_SECRET_ACCESS_KEY
              valueFrom: { secretKeyRef: { name: reelhost, key: bucket-secret } }
          ports: [{ name: http, containerPort: 8787 }]
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          readinessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
          # A new version may need minutes to update the tables of a large queue.
          startupProbe:
            httpGet: { path: /openapi.json, port: http }
            periodSeconds: 5
            failureThreshold: 720
          # Not /healthz: a gateway must outlive an outage of its database, because runners work on meanwhile.
          livenessProbe:
            httpGet: { path: /openapi.json, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            requests: { cpu: 500m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext:
            { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: state, mountPath: /state }
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: state
          emptyDir: {}
        - name: secrets
          secret:
            secretName: reelhost
            defaultMode: 0440
            items:
              - { key: internal-token, path: internal-token }
              - { key: pool-credential, path: pool-credential }
---
apiVersion: v1
kind: Service
metadata:
  name: reelhost-gateway
spec:
  selector: { app: reelhost-gateway }
  ports: [{ name: http, port: 80, targetPort: http }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: reelhost-gateway
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: reelhost-gateway }
