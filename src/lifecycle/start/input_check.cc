#include "lifecycle/start/input_check.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <format>
#include <string>
#include <vector>

#include "api/audit_log.h"
#include "backup/keys.h"
#include "backup/object_store.h"
#include "base/log.h"
#include "base/text/take.h"
#include "cluster/transport_security.h"
#include "lifecycle/service/root_login.h"
#include "member/access/tokens.h"

namespace lifecycle {
namespace {

using base::Status;
using cluster::Config;

Status bad_input(std::string_view flag, const std::string& why) {
  return {base::Code::kInvalidArgument, std::format("--{}: {}", flag, why)};
}

Status of_flag(std::string_view flag, const Status& status) {
  return status.ok() ? status : bad_input(flag, std::string(status.text()));
}

// A start creates the file, but its folder only for a log that is rotated.
Status check_creatable(std::string_view flag, const std::filesystem::path& path, bool is_rotated) {
  std::error_code error;
  if (std::filesystem::is_directory(path, error)) return bad_input(flag, path.string() + " is a folder");
  std::filesystem::path written = std::filesystem::absolute(path, error);
  if (!std::filesystem::exists(written, error)) {
    written = written.parent_path();
    while (is_rotated && written.has_relative_path() && !std::filesystem::exists(written, error))
      written = written.parent_path();
    if (!std::filesystem::is_directory(written, error))
      return bad_input(flag, "there is no folder " + path.parent_path().string());
  }
  return ::access(written.c_str(), W_OK) == 0 ? Status() : bad_input(flag, "this user cannot write " + written.string());
}

Status check_outputs(std::string_view flag, const std::vector<std::string>& outputs, bool is_rotated = false) {
  for (std::string_view output : outputs) {
    if (output.empty() || output == "default" || output == "stderr" || output == "stdout" || output == "systemd/journal")
      continue;
    base::take_prefix(output, "file://");
    if (Status status = check_creatable(flag, output, is_rotated); !status.ok()) return status;
  }
  return {};
}

Status check_logs(const Config& config) {
  Status status = config.log.rotation ? Status() : check_outputs("log-outputs", config.log.outputs);
  cluster::AuditConfig audit = config.audit;
  for (auto* list : {&audit.outputs, &audit.methods}) std::erase(*list, "");
  if (!status.ok() || audit.outputs.empty()) return status;
  status = api::AuditLog::check({audit.methods, audit.prefixes});
  if (!status.ok()) return status;
  const bool is_rotated = !audit.rotation_json.empty();
  if (is_rotated) status = of_flag("audit-log-rotation-config-json", base::log::parse_rotation(audit.rotation_json).status());
  return status.ok() ? check_outputs("audit-log-outputs", audit.outputs, is_rotated) : status;
}

Status check_data_folders(const Config& config) {
  std::error_code error;
  for (const auto& [flag, folder] : {std::pair("data-dir", config.data_dir), std::pair("wal-dir", config.wal_dir)}) {
    (void)std::filesystem::status(folder + "/.", error);
    if (!folder.empty() && error == std::errc::not_a_directory) return bad_input(flag, folder + " is not a directory");
  }
  const bool has_data = std::filesystem::exists(config.paths().store(), error) ||
                        std::filesystem::exists(config.member_dir() + "/snap/db", error);
  if (!has_data || config.wal_dir.empty() || std::filesystem::exists(config.wal_dir, error)) return {};
  return bad_input("wal-dir", std::format("there is no {}, though {} holds a member's data", config.wal_dir, config.data_dir));
}

Status check_certificate_files(const Config& original) {
  Config config = original;
  const auto is_generated = [](const cluster::TlsConfig& tls) {
    return tls.auto_tls && tls.cert_file.empty() && tls.key_file.empty();
  };
  if ((is_generated(config.peer_tls) || is_generated(config.client_tls)) && config.self_signed_cert_validity_years == 0) {
    return bad_input("self-signed-cert-validity", "it must be greater than 0");
  }
  config.peer_tls.auto_tls = config.client_tls.auto_tls = false;
  const auto peers = cluster::open_tls(config, cluster::TlsSide::kMembers);
  Status status = peers.status();
  if (status.ok() && !is_generated(original.peer_tls)) status = cluster::dial_options(config, *peers).status();
  return status.ok() ? cluster::open_tls(config, cluster::TlsSide::kClients).status() : status;
}

Status check_auth_token_files(const Config& config) {
  return of_flag("auth-token", member::Tokens::check_keys(config.auth_token));
}

Status check_backup(const Config& config) {
  if (config.backup_url.empty()) return {};
  const Status url = backup::check_store_url(config.backup_url);
  return url.ok() && !config.backup_key_file.empty() ? backup::Keys::read(config.backup_key_file).status() : url;
}

}  // namespace

Status check_inputs(const Config& config, bool is_new) {
  for (const auto check : {check_logs, check_data_folders, check_certificate_files, check_auth_token_files}) {
    if (Status status = check(config); !status.ok()) return status;
  }
  const Status password = is_new ? check_root_password(config) : Status();
  return password.ok() ? check_backup(config) : password;
}

}  // namespace lifecycle
