// `etcd snapshot`: the snapshot commands of etcdctl and etcdutl under one name.
#pragma once

namespace cli {

// argv is "etcd snapshot COMMAND ...", or "etcd __complete snapshot COMMAND ...". Returns the exit code.
int snapshot_main(int argc, char** argv);

}  // namespace cli
