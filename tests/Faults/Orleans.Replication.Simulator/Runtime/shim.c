// Preloaded into the simulator's workers. Gives managed code on the main thread virtual clocks and seeded entropy.
// RocksDB and all other threads keep the real clocks.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <link.h>
#include <stdint.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SPIN_READS 4093

// RuntimeHooks.ShimState has the same layout.
static struct { int64_t monotonic, wall; uint64_t entropy, reads; } state;
static __thread int simulated __attribute__((tls_model("initial-exec")));
static uintptr_t runtime_begin, runtime_end;

static int find_runtime(struct dl_phdr_info *library, size_t size, void *unused) {
  if (!strstr(library->dlpi_name, "libSystem.Native")) return 0;
  for (int i = 0; i < library->dlpi_phnum; i++) {
    const ElfW(Phdr) *segment = &library->dlpi_phdr[i];
    if (segment->p_type == PT_LOAD && (segment->p_flags & PF_X)) {
      runtime_begin = library->dlpi_addr + segment->p_vaddr;
      runtime_end = runtime_begin + segment->p_memsz;
    }
  }
  return 1;
}

static int is_runtime(void *caller) { return (uintptr_t)caller >= runtime_begin && (uintptr_t)caller < runtime_end; }

void *simulator_start(void) {
  dl_iterate_phdr(find_runtime, 0);
  simulated = 1;
  return &state;
}

int clock_gettime(clockid_t id, struct timespec *time) {
  static int (*real)(clockid_t, struct timespec *);
  if (simulated && is_runtime(__builtin_return_address(0))) {
    // The clocks stand still during a step. But Orleans spins through the last millisecond of a wait.
    if (++state.reads % SPIN_READS == 0) *(id == CLOCK_REALTIME ? &state.wall : &state.monotonic) += 1000000;
    int64_t now = id == CLOCK_REALTIME ? state.wall : state.monotonic;
    time->tv_sec = now / 1000000000;
    time->tv_nsec = now % 1000000000;
    return 0;
  }
  if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
  return real(id, time);
}

// The runtime calls this for Guid.NewGuid, new Random() and the seeds of hash codes. Other libraries get real entropy.
ssize_t getrandom(void *buffer, size_t count, unsigned flags) {
  void *caller = __builtin_return_address(0);
  Dl_info library;
  if (!is_runtime(caller) && !(dladdr(caller, &library) && strstr(library.dli_fname, "Microsoft.NETCore.App")))
    return syscall(SYS_getrandom, buffer, count, flags);

  // Hash codes are seeded before the simulation starts. They must be the same in every process.
  uint64_t fixed = 1, *source = simulated && is_runtime(caller) ? &state.entropy : &fixed;
  for (size_t i = 0; i < count; i++) {
    *source = *source * 6364136223846793005u + 1442695040888963407u;
    ((unsigned char *)buffer)[i] = *source >> 56;
  }
  return count;
}

// The runtime mixes this into its entropy.
long lrand48(void) { return 0; }

// The simulated disk decides what survives a power loss, and how long a flush takes.
int fsync(int file) { return 0; }
int fdatasync(int file) { return 0; }
