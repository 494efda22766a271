#include "net/tls/self_signed.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "base/log.h"
#include "base/os/owner.h"
#include "net/sys.h"
#include "net/tls/issuer.h"

namespace net {

using base::Code;
using base::Status;

namespace {

constexpr uint64_t kValidityYearsMax = 1000;

Status invalid_certificate(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

// Writes atomically, so that a crash leaves no partial file.
Status write_file(const std::string& path, const std::string& bytes, mode_t mode) {
  const std::string temp_path = path + ".tmp";
  (void)unlink(temp_path.c_str());
  const int fd = base::open_for_owner(AT_FDCWD, temp_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (fd < 0) return invalid_certificate("open " + path + ": " + errno_text(errno));
  const bool written = ::write(fd, bytes.data(), bytes.size()) == static_cast<ssize_t>(bytes.size()) && fsync(fd) == 0;
  if (!written) {
    Status failed = invalid_certificate("write " + path + ": " + errno_text(errno));
    ::close(fd);
    return failed;
  }
  ::close(fd);
  if (rename(temp_path.c_str(), path.c_str()) != 0) return invalid_certificate("rename " + path + ": " + errno_text(errno));
  return Status();
}

// Creates the missing folders of `dir` with mode 0700, since the data directory may be one of them.
Status make_private_folders(const std::string& dir) {
  for (size_t end = 0; end != std::string::npos;) {
    end = dir.find('/', end + 1);
    if (base::mkdir_for_owner(AT_FDCWD, dir.substr(0, end), 0700) == 0 || errno == EEXIST) continue;
    return invalid_certificate("mkdir " + dir + ": " + errno_text(errno));
  }
  return Status();
}

}  // namespace

Status make_self_signed(const std::string& dir, const std::vector<std::string>& hosts, uint64_t validity_years) {
  if (validity_years == 0) return invalid_certificate("selfSignedCertValidity is invalid,it should be greater than 0");
  const std::string cert_file = dir + "/cert.pem", key_file = dir + "/key.pem";
  if (access(cert_file.c_str(), F_OK) == 0 && access(key_file.c_str(), F_OK) == 0) return Status();
  if (Status status = make_private_folders(dir); !status.ok()) return status;

  const auto days = static_cast<int>(std::min(validity_years, kValidityYearsMax) * 365);
  const base::Result<KeyPair> pair = create_certificate({CertificateRequest::Kind::kAutoTls, "", "", hosts, days}, nullptr);
  if (!pair.ok()) return pair.status();
  base::log::warn("automatically generate certificates", {{"certificate-validity-days", days}});

  if (Status done = write_file(cert_file, pair->certificate, 0644); !done.ok()) return done;
  base::log::info("created cert file", {{"path", cert_file}});
  if (Status done = write_file(key_file, pair->key, 0600); !done.ok()) return done;
  base::log::info("created key file", {{"path", key_file}});
  return Status();
}

}  // namespace net
