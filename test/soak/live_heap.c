// Preloaded into a member: counts the blocks and bytes that are allocated and not yet freed, in the first two 64-bit words of
// the file $LIVE_HEAP_FILE. The program's own allocator still does the work.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static _Atomic int64_t early[2];
static _Atomic int64_t* live = early;
// One of these functions may call another. Only the outer one counts.
static __thread volatile int depth __attribute__((tls_model("initial-exec")));

__attribute__((constructor)) static void map_counters(void) {
  const int file = open(getenv("LIVE_HEAP_FILE"), O_RDWR);
  live = mmap(NULL, sizeof early, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (live == MAP_FAILED) abort();
  close(file);
  live[0] = early[0];
  live[1] = early[1];
}

static void count(void* block, int64_t sign) {
  if (block == NULL || depth > 0) return;
  live[0] += sign;
  live[1] += sign * (int64_t)malloc_usable_size(block);
}

#define COUNTED(type, name, parameters, arguments, freed, allocated) \
  type name parameters { \
    static __typeof__(name)* _Atomic next; \
    if (next == NULL) next = dlsym(RTLD_NEXT, #name); \
    count(freed, -1); \
    ++depth; \
    type result = next arguments; \
    --depth; \
    count(allocated, 1); \
    return result; \
  }

COUNTED(void*, malloc, (size_t size), (size), NULL, result)
COUNTED(void*, calloc, (size_t items, size_t size), (items, size), NULL, result)
COUNTED(void*, realloc, (void* old, size_t size), (old, size), old, result)
COUNTED(void*, reallocarray, (void* old, size_t items, size_t size), (old, items, size), old, result)
COUNTED(void*, aligned_alloc, (size_t to, size_t size), (to, size), NULL, result)
COUNTED(void*, memalign, (size_t to, size_t size), (to, size), NULL, result)
COUNTED(int, posix_memalign, (void** out, size_t to, size_t size), (out, to, size), NULL, result == 0 ? *out : NULL)
COUNTED(char*, strdup, (const char* text), (text), NULL, result)
COUNTED(char*, strndup, (const char* text, size_t size), (text, size), NULL, result)
COUNTED(char*, realpath, (const char* path, char* out), (path, out), NULL, out == NULL ? result : NULL)

void free(void* block) {
  static __typeof__(free)* _Atomic next;
  if (next == NULL) next = dlsym(RTLD_NEXT, "free");
  count(block, -1);
  next(block);
}
