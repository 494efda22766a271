// A preloaded library that gives flock() the behaviour that it has on an SMB share: it locks the file's whole byte range, and so
// conflicts with a lock from fcntl(), even with one on the same descriptor.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

enum { kDescriptorsMax = 4096 };
static int holders[kDescriptorsMax];  // for each descriptor, a second one that holds its lock; 0 if there is none

static int real_close(int fd) { return ((int (*)(int))dlsym(RTLD_NEXT, "close"))(fd); }

static void release(int fd) {
  if (fd < 0 || fd >= kDescriptorsMax || holders[fd] == 0) return;
  real_close(holders[fd]);
  holders[fd] = 0;
}

int flock(int fd, int operation) {
  release(fd);
  if (operation & LOCK_UN) return 0;
  char path[32];
  snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
  holders[fd] = open(path, O_RDWR | O_CLOEXEC);
  const struct flock whole = {.l_type = (operation & LOCK_SH) ? F_RDLCK : F_WRLCK};
  return fcntl(holders[fd], F_OFD_SETLK, &whole);
}

int close(int fd) {
  release(fd);
  return real_close(fd);
}
