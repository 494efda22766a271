#include "base/os/clone3.h"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstddef>

namespace base {
namespace {

// Without arguments the call creates nothing, and a kernel that has it answers EINVAL.
bool is_clone3_forbidden() { return ::syscall(SYS_clone3, nullptr, 0) < 0 && errno == EPERM; }

}  // namespace

Status fall_back_from_forbidden_clone3() {
  if (!is_clone3_forbidden()) return {};
  // If several filters return an error, the newest one decides which. clone3 has one number in 32-bit and 64-bit programs.
  std::array<sock_filter, 4> rules{
      {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)), BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clone3, 0, 1),
       BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)}};
  const sock_fprog filter{rules.size(), rules.data()};
  if (::prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0) (void)::prctl(PR_SET_SECCOMP, long{SECCOMP_MODE_FILTER}, &filter);
  if (!is_clone3_forbidden()) return {};
  return Status(
      Code::kPermissionDenied,
      "cannot start threads: a seccomp profile answers EPERM to the clone3 system call; make it allow clone3 or answer "
      "ENOSYS, as Docker does since 20.10.10");
}

}  // namespace base
