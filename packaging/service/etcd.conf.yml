# Settings of one member: `etcd --config-file etcd.conf.yml`. All are commented out and show their defaults.
# When this file is used, flags and environment variables (such as ETCD_NAME) are ignored, except
# --hold-cluster-version and --ready-file.

# Resolve the relative paths of the data, TLS and backup key files from this file's folder instead of the working directory. If
# that folder is below /etc, data-dir and wal-dir are resolved from /var/lib/etcd.
#paths-relative-to-file: false

# --- member ---

# The name that identifies this member in --initial-cluster.
#name: default

# Directory for this member's data.
#data-dir: default.etcd

# Separate directory for the write-ahead log (WAL), for example on a dedicated disk.
#wal-dir: ''

# Number of applied entries between Raft snapshots.
#snapshot-count: 10000

# Time between heartbeats, in milliseconds.
#heartbeat-interval: 100

# Time without a heartbeat before a follower starts an election, in milliseconds. At least five heartbeat intervals.
#election-timeout: 1000

# Shorten the first election timeout after a start, so that a leader is elected sooner.
#initial-election-tick-advance: true

# Comma-separated URLs to accept other members on.
#listen-peer-urls: http://localhost:2380

# Comma-separated URLs to listen on for clients: gRPC, and HTTP unless --listen-client-http-urls is given.
#listen-client-urls: http://localhost:2379

# Comma-separated URLs to listen on for HTTP clients. If set, --listen-client-urls serves only gRPC.
#listen-client-http-urls: ''

# Number of WAL files to keep (0: all).
#max-wals: 5

# Lock all current and future memory of the process in RAM with mlockall(2), so that it is never swapped out. Store files
# are not loaded into memory. The start fails without CAP_IPC_LOCK or a sufficient RLIMIT_MEMLOCK.
#memory-mlock: false

# Size limit of the store in bytes. Exceeding it raises the NOSPACE alarm, which stops writes (0: 2 GiB; negative: none).
#quota-backend-bytes: 0

# Type of bbolt's freelist (array or map). Accepted for compatibility; it has no effect.
#backend-bbolt-freelist-type: map

# Maximum time between commits to the store (default 100ms; with other voters, 5s while little is written).
#backend-batch-interval: 100ms

# Maximum number of operations in one commit to the store (default 10000).
#backend-batch-limit: 10000

# Maximum number of operations in a transaction.
#max-txn-ops: 128

# Maximum size of a client request, in bytes.
#max-request-bytes: 1572864

# Maximum number of concurrent streams on one client connection.
#max-concurrent-streams: 4294967295

# Minimum interval that clients must keep between pings.
#grpc-keepalive-min-time: 5s

# Idle time after which the server pings a client (0: never).
#grpc-keepalive-interval: 2h

# Time to wait for the reply to a ping before the connection is closed (0: no limit).
#grpc-keepalive-timeout: 20s

# Also serve the v3 API as JSON over HTTP.
#enable-grpc-gateway: true

# Serve the REST API at /kv/ on the client URLs.
#enable-rest: true

# Serve the web console at /ui/ on the client URLs.
#enable-console: true

# Serve the v2 API at /v2/. Required to take over a data directory that holds v2 keys.
#enable-v2: false

# Location of the continuous backup (file:///path or s3://bucket/prefix), for point-in-time restores.
#backup-url: ''

# How long backup history is kept (0: forever).
#backup-keep: 7d

# File with the key that encrypts the backup.
#backup-key-file: ''

# The caught-up member with the highest priority becomes the leader (0: lead only if no other member can).
#leader-priority: 1

# Treat all peers as Go etcd: no commit promises, and no leader change for a link.
#plain-raft: false

# Memory from which caches, buffers and the log in memory are sized (0: the limit of the cgroup or machine).
#memory-limit-bytes: 0

# Memory for requests in flight, responses and watch queues (0: a quarter of the memory limit, at most 1 GiB).
#memory-budget-bytes: 0

# Longest age of member/snap/db, which then is never deleted for room (0: no file; not set: 2 to 5 s).
#db-file-interval: 5m

# Number of network threads (0: use the Raft thread; auto: half of the usable CPUs, at most 8, or 0 below three CPUs).
#net-threads: auto

# Comma-separated name=true or name=false pairs that enable or disable features. The options are:
# AllAlpha=true
# AllBeta=true
# CompactHashCheck=true
# FastLeaseKeepAlive=true
# InitialCorruptCheck=true
# LeaseCheckpoint=true
# LeaseCheckpointPersist=true
# PriorityRequest=true
# SetMemberLocalAddr=true
# StopGRPCServiceOnDefrag=true
# TxnModeWriteWithSharedBuffer=true
#feature-gates: ''

# --- clustering ---

# Comma-separated peer URLs that this member advertises to the cluster.
#initial-advertise-peer-urls: http://localhost:2380

# Members of the cluster at the first start, as comma-separated name=url pairs.
#initial-cluster: default=http://localhost:2380

# 'new' to bootstrap a cluster, 'existing' to join one; both are used only at the first start.
# 'auto' founds, restarts, joins or replaces a member that lost its data, as the other members' answers require.
#initial-cluster-state: new

# Token from which the ids of a new cluster are derived. Different tokens keep clusters with the same URLs apart.
#initial-cluster-token: etcd-cluster

# Comma-separated client URLs that this member advertises. Client libraries connect to them, so they must be reachable from
# the clients' machines.
#advertise-client-urls: http://localhost:2379

# v2 discovery: URL of the cluster's discovery token.
#discovery: ''

# v2 discovery: HTTP proxy for requests to the discovery service.
#discovery-proxy: ''

# DNS domain whose SRV records list the members.
#discovery-srv: ''

# Suffix of the service name for SRV discovery.
#discovery-srv-name: ''

# Reject membership changes that would cause a loss of quorum.
#strict-reconfig-check: true

# Run a pre-vote before each election, so that a rejoining member does not disrupt the leader.
#pre-vote: true

# How much history automatic compaction keeps (0: disabled).
#auto-compaction-retention: '0'

# Unit of the retention: 'periodic' for a duration such as '5m' (hours without a unit), 'revision' for a revision count.
#auto-compaction-mode: periodic

# --- security ---

# Validity of generated certificates, in years.
#self-signed-cert-validity: 1

# List of TLS cipher suites, named as in Go (empty: OpenSSL's defaults).
#cipher-suites: []

# Comma-separated origins that may make cross-origin requests (*: all; default: none while authentication is off).
#cors: ''

# Comma-separated Host header values that are allowed in HTTP requests without TLS (*: all). By default, a member that
# listens only on loopback and has no authentication refuses browsers that use a foreign name.
#host-whitelist: ''

# Minimum TLS version: TLS1.2 or TLS1.3.
#tls-min-version: TLS1.2

# Maximum TLS version: TLS1.2 or TLS1.3 (empty: the highest supported).
#tls-max-version: ''

# --- auth ---

# Type and options of authentication tokens: 'simple' or 'jwt,...'.
#auth-token: simple

# bcrypt cost for hashing passwords, 4 to 31.
#bcrypt-cost: 10

# Lifetime of a simple token, in seconds.
#auth-token-ttl: 300

# --- profiling and monitoring ---

# Serve profiles under /debug/pprof/ on the client URLs.
#enable-pprof: false

# Level of detail of the metrics: 'basic', or 'extensive' to add histograms of gRPC calls.
#metrics: basic

# Comma-separated URLs that serve only metrics and health checks. https URLs use the TLS settings of the client port.
#listen-metrics-urls: ''

# --- logging ---

# Logger to use; only 'zap' is supported.
#logger: zap

# List of log destinations: stderr, stdout, systemd/journal or file paths. 'default' is stderr.
#log-outputs: [default]

# Minimum level to log: debug, info, warn, error, panic or fatal.
#log-level: info

# Log format: json, console or brief. On a terminal, 'etcd server start' defaults to brief.
#log-format: json

# Rotate the log file. --log-outputs must name exactly one file.
#enable-log-rotation: false

# Log rotation settings: maxsize (MB), maxage (days, 0: forever), maxbackups (0: all),
# localtime (in file names), compress (gzip).
#log-rotation-config-json: '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'

# Destinations of the audit log, as for --log-outputs (empty: disabled). It records writes, logins, denied requests and
# cluster changes.
#audit-log-outputs: []

# Audit only these services or methods, for example 'Auth,KV/Put,Txn' (empty: all).
#audit-log-methods: []

# Audit key requests only if they touch a key with one of these prefixes (empty: all).
#audit-log-prefixes: []

# Rotation settings of the audit log, as for --log-rotation-config-json (empty: no rotation).
#audit-log-rotation-config-json: ''

# Log a warning for unary requests that take longer than this.
#warning-unary-request-duration: 300ms

# --- distributed tracing ---

# Send traces of requests to a collector.
#enable-distributed-tracing: false

# Address of the collector: OTLP over gRPC, without TLS.
#distributed-tracing-address: localhost:4317

# Service name in traces; use the same for all members.
#distributed-tracing-service-name: etcd

# Instance id in traces; use a different one for each member.
#distributed-tracing-instance-id: ''

# Number of requests per million to trace, in addition to those that the client traces.
#distributed-tracing-sampling-rate: 0

# --- features ---

# Interval between full corruption checks across the members (0: disabled).
#corrupt-check-time: 0s

# Keep the cluster version at 3.5 or 3.6, so that members can return to that release of Go etcd.
#hold-cluster-version: false

# With --initial-cluster-state auto: join again after a removal, if --initial-cluster lists this member.
#rejoin-after-removal: true

# Repair a damaged store or log, or a diverged store, from another copy.
#self-repair: true

# Interval between background checks of the stored files (0: disabled).
#scrub-interval: 24h

# Interval between comparisons of the members' compaction hashes.
#compact-hash-check-time: 1m

# Maximum number of revisions in one compaction batch (default: as many as take about a millisecond).
#compaction-batch-limit: 0

# Interval between progress notifications to watchers that request them.
#watch-progress-notify-interval: 10m

# Log a warning for entries that take longer than this to apply.
#warning-apply-duration: 100ms

# Defragment at startup if that frees at least this many megabytes (0: disabled).
#bootstrap-defrag-threshold-megabytes: 0

# Maximum number of learners in the cluster.
#max-learners: 1

# Pause between compaction batches (default 1 to 10ms).
#compaction-sleep-interval: 1ms

# Interval between checks whether a downgrade has finished (0: it is never ended automatically).
#downgrade-check-time: 5s

# Minimum number of entries kept after a snapshot, so that slow followers can catch up from the log.
#snapshot-catchup-entries: 5000

# --- socket-options ---

socket-options:
  # Set SO_REUSEPORT on listeners, so that another process may bind the same port.
  #reuse-port: false
  # Set SO_REUSEADDR on listeners, so that an address in TIME_WAIT may be bound.
  #reuse-address: false

# --- client-transport-security ---

client-transport-security:
  # Server certificate file for client connections.
  #cert-file: ''
  # Private key file for --cert-file.
  #key-file: ''
  # Require clients to present a certificate.
  #client-cert-auth: false
  # Certificate file for connections to this member's own client port (default: --cert-file).
  #client-cert-file: ''
  # Private key file for --client-cert-file.
  #client-key-file: ''
  # List of common names that are allowed in client certificates.
  #allowed-cn: []
  # List of host names that are allowed in client certificates.
  #allowed-hostname: []
  # CA file for verifying client certificates.
  #trusted-ca-file: ''
  # Revocation list file for client certificates.
  #crl-file: ''
  # Generate a self-signed certificate for client connections.
  #auto-tls: false

# --- peer-transport-security ---

peer-transport-security:
  # Certificate file for peer connections.
  #cert-file: ''
  # Private key file for --peer-cert-file.
  #key-file: ''
  # Require peers to present a certificate.
  #client-cert-auth: false
  # Certificate file for outgoing peer connections (default: --peer-cert-file).
  #client-cert-file: ''
  # Private key file for --peer-client-cert-file.
  #client-key-file: ''
  # CA file for verifying peer certificates.
  #trusted-ca-file: ''
  # Revocation list file for peer certificates.
  #crl-file: ''
  # List of common names that are allowed in peer certificates.
  #allowed-cn: []
  # List of host names that are allowed in peer certificates.
  #allowed-hostname: []
  # Generate a self-signed certificate for peer connections, unless --peer-cert-file and --peer-key-file are set.
  #auto-tls: false
  # Do not verify a connecting peer's address against its certificate.
  #skip-client-san-verification: false
