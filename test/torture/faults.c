/* A disk that fails when it is told to, for a process that was not built for it: LD_PRELOAD this. The file named by TORTURE_FAULTS
 * is mapped; while its first byte is 1 every sync fails with EIO, while its second is 1 every write finds the disk full, while its
 * third is n every sync takes n * 10 ms longer, while it is 255 none ends. Only regular files, and not standard output and error:
 * what a process says of it shall be read. The fourth byte says how the store is read, and the fifth what is broken. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { kSyncFails, kDiskFull, kSlow, kReads, kBroken, kBytes };
enum { kStandsStill = 255 }; /* of kSlow */
/* Of kReads. With the two after kBlocked, a read takes 2 ms and RWF_NOWAIT cannot tell. With the last, a read of one of LevelDB's
 * tables takes 100 ms instead. */
enum { kAsTheyAre, kCached, kBlocked, kSlowUnsupported, kSlowAlwaysRefused, kSlowTables };
/* Of kBroken. Reads fail with EIO or return a wrong byte, in the store or in all files of a member; or writes fail with EIO;
 * or only reads of the log do, or of value files. */
enum { kNothing, kStoreReadsFail, kAllReadsFail, kStoreReadsLie, kAllReadsLie, kWritesFail, kLogReadsFail, kValueReadsFail };

static volatile unsigned char* control;

__attribute__((constructor)) static void map_control(void) {
  const char* path = getenv("TORTURE_FAULTS");
  const int file = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
  if (file < 0) return;
  void* mapped = mmap(NULL, kBytes, PROT_READ, MAP_SHARED, file, 0);
  if (mapped != MAP_FAILED) control = mapped;
  close(file);
}

static int told(int which) { return control ? control[which] : 0; }

static int on_disk(int file) {
  struct stat about;
  return file > STDERR_FILENO && fstat(file, &about) == 0 && S_ISREG(about.st_mode);
}

static int full(int file) {
  if ((!told(kDiskFull) && told(kBroken) != kWritesFail) || !on_disk(file)) return 0;
  errno = told(kDiskFull) ? ENOSPC : EIO;
  return 1;
}

static int sync_fails(void) {
  for (int slow; (slow = told(kSlow)) != 0;) {
    const struct timespec pause = {slow / 100, slow % 100 * 10000000L}, moment = {0, 1000000L};
    clock_nanosleep(CLOCK_MONOTONIC, 0, slow == kStandsStill ? &moment : &pause, NULL);
    if (slow != kStandsStill) break;
  }
  if (!told(kSyncFails)) return 0;
  errno = EIO;
  return 1;
}

static int is_named(int file, const char* suffix) {
  char link[32], path[4096] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  return readlink(link, path, sizeof path - 1) > 0 && strstr(path, suffix) != NULL;
}

static int is_value_file(int file) { return is_named(file, ".values"); }

/* The result of a read that has put `got` bytes at `to`. */
static ssize_t spoil(int file, char* to, ssize_t got) {
  const int mode = told(kBroken);
  if (mode == kNothing || mode == kWritesFail || got <= 0) return got;
  if (mode == kLogReadsFail && !is_named(file, ".wal")) return got;
  if (mode == kValueReadsFail && !is_value_file(file)) return got;
  if (!is_named(file, mode == kStoreReadsFail || mode == kStoreReadsLie ? "/member/store/" : "/member/")) return got;
  if (mode == kStoreReadsLie || mode == kAllReadsLie) {
    for (ssize_t at = got / 2 % 512; at < got; at += 512) to[at] ^= 4;
    return got;
  }
  errno = EIO;
  return -1;
}

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

ssize_t pread64(int file, void* to, size_t size, off64_t at) {
  if (told(kReads) == kSlowTables) {
    if (is_named(file, ".ldb")) usleep(100000);
  } else if (told(kReads) >= kBlocked && is_value_file(file)) {
    do usleep(2000);
    while (told(kReads) == kBlocked);
  }
  return spoil(file, to, NEXT(pread64)(file, to, size, at));
}
ssize_t preadv64v2(int file, const struct iovec* to, int count, off64_t at, int flags) {
  const int mode = told(kReads);
  if (mode == kAsTheyAre) return spoil(file, to->iov_base, NEXT(preadv64v2)(file, to, count, at, flags));
  if (mode == kCached || (mode == kBlocked && !is_value_file(file))) return spoil(file, to->iov_base, preadv(file, to, count, at));
  errno = mode == kSlowUnsupported ? EOPNOTSUPP : EAGAIN;
  return -1;
}
int fsync(int file) { return sync_fails() ? -1 : NEXT(fsync)(file); }
int fdatasync(int file) { return sync_fails() ? -1 : NEXT(fdatasync)(file); }
ssize_t write(int file, const void* from, size_t size) { return full(file) ? -1 : NEXT(write)(file, from, size); }
ssize_t pwrite(int file, const void* from, size_t size, off_t at) { return full(file) ? -1 : NEXT(pwrite)(file, from, size, at); }
ssize_t pwrite64(int file, const void* from, size_t size, off64_t at) {
  return full(file) ? -1 : NEXT(pwrite64)(file, from, size, at);
}
ssize_t writev(int file, const struct iovec* from, int count) { return full(file) ? -1 : NEXT(writev)(file, from, count); }
ssize_t pwritev(int file, const struct iovec* from, int count, off_t at) {
  return full(file) ? -1 : NEXT(pwritev)(file, from, count, at);
}
int posix_fallocate(int file, off_t at, off_t size) {
  if (told(kDiskFull)) return ENOSPC;
  return NEXT(posix_fallocate)(file, at, size);
}
int fallocate(int file, int mode, off_t at, off_t size) { return full(file) ? -1 : NEXT(fallocate)(file, mode, at, size); }
