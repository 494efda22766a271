# A replacement for /etc/kubernetes/manifests/etcd.yaml, with kubeadm's paths and certificates. It is written for the node m1 at
# 10.0.0.1 in a control plane of three. man/kubernetes.md has the steps to adapt and install it, and to go back.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels: {component: etcd, tier: control-plane}
  annotations:
    # kubeadm finds the members by this.
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.0.0.1:2379
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext:
    # kubeadm's keys belong to root.
    runAsUser: 0
    runAsGroup: 0
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: etcd
      image: localhost/etcd:3.7.5-10
      imagePullPolicy: IfNotPresent
      command:
        - etcd
        - --name=m1
        - --data-dir=/var/lib/etcd
        # Not auto: `kubeadm reset` removes the member while the kubelet still restarts it, and it would join again.
        - --initial-cluster-state=existing
        # Only a member without data reads this list. It must then name all members.
        - --initial-cluster=m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380
        - --listen-peer-urls=https://10.0.0.1:2380
        - --initial-advertise-peer-urls=https://10.0.0.1:2380
        - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
        - --advertise-client-urls=https://10.0.0.1:2379
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --peer-client-cert-auth=true
        - --feature-gates=InitialCorruptCheck=true
        - --snapshot-count=10000
        - --watch-progress-notify-interval=5s
      # For `kubectl exec ... -- etcdctl`.
      env:
        - {name: ETCDCTL_ENDPOINTS, value: "https://127.0.0.1:2379"}
        - {name: ETCDCTL_CACERT, value: "/etc/kubernetes/pki/etcd/ca.crt"}
        - {name: ETCDCTL_CERT, value: "/etc/kubernetes/pki/etcd/healthcheck-client.crt"}
        - {name: ETCDCTL_KEY, value: "/etc/kubernetes/pki/etcd/healthcheck-client.key"}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        # The CIS benchmark gives the data directory to etcd:etcd, with mode 700.
        capabilities: {drop: [ALL], add: [DAC_OVERRIDE]}
      # Up to 30 minutes for the import of etcd's database. Not /readyz: a member that waits for its peers needs no restart.
      startupProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /livez}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 900
      livenessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /livez}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      readinessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz}
        periodSeconds: 1
        timeoutSeconds: 15
        failureThreshold: 3
      resources:
        requests: {cpu: 100m, memory: 100Mi}
      volumeMounts:
        - {name: etcd-data, mountPath: /var/lib/etcd}
        - {name: etcd-certs, mountPath: /etc/kubernetes/pki/etcd, readOnly: true}
        - {name: tmp, mountPath: /tmp}
  volumes:
    - name: etcd-data
      hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
    - name: etcd-certs
      hostPath: {path: /etc/kubernetes/pki/etcd, type: Directory}
    # For `etcdutl backup verify` and `etcdctl restore`.
    - name: tmp
      emptyDir: {}
