// Slow links and disks for the servers of a benchmark; see Delays.cs. The benchmark calls the functions delays_*.
// Its servers get this library through LD_PRELOAD. All share the memory of one file.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { ROUND_TRIP, FLUSH, READ, KINDS };

// Times are in microseconds.
static struct {
    struct { _Atomic long wanted, count, total; } delays[KINDS];
    unsigned short relay_of_port[65536];
} *shared;

static long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

static long wanted(int kind) { return shared ? shared->delays[kind].wanted : 0; }

static void record(int kind, long time) {
    shared->delays[kind].count++;
    shared->delays[kind].total += time;
}

// Returns 0 if the delay is off.
static int wait_for(int kind) {
    long time = wanted(kind), start = now();
    if (!time) return 0;
    for (long left = time; left > 0; left = start + time - now()) usleep(left);
    record(kind, now() - start);
    return 1;
}

static void start_thread(void *(*run)(void *), long argument) {
    pthread_t thread;
    if (pthread_create(&thread, 0, run, (void *)argument)) abort();
    pthread_detach(thread);
}

// The delay replaces the flush. Otherwise the servers would wait for each other at the machine's one disk.
int fsync(int file) { return wait_for(FLUSH) ? 0 : syscall(SYS_fsync, file); }
int fdatasync(int file) { return wait_for(FLUSH) ? 0 : syscall(SYS_fdatasync, file); }

static int is_table_file(int file) {
    char link[32], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    long length = readlink(link, path, sizeof path);
    return length > 4 && !memcmp(path + length - 4, ".sst", 4);
}

// Delays RocksDB's reads of single blocks. Its merges read larger pieces.
ssize_t pread(int file, void *to, size_t bytes, off_t offset) {
    if (wanted(READ) && bytes < 16384 && is_table_file(file)) wait_for(READ);
    return syscall(SYS_pread64, file, to, bytes, offset);
}

// Go makes system calls without libc. So the kernel passes etcd's flushes to threads that run this.
static void *answer_flushes(void *listener) {
    for (;;) {
        struct seccomp_notif call = {0};
        if (ioctl((long)listener, SECCOMP_IOCTL_NOTIF_RECV, &call)) continue;
        struct seccomp_notif_resp answer = {.id = call.id, .flags = wait_for(FLUSH) ? 0 : SECCOMP_USER_NOTIF_FLAG_CONTINUE};
        ioctl((long)listener, SECCOMP_IOCTL_NOTIF_SEND, &answer);
    }
    return 0;
}

static void catch_flushes(void) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    long listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);

    // One thread for its log, and one for its database.
    for (int i = 0; listener >= 0 && i < 2; i++) start_thread(answer_flushes, listener);
}

// Connects to the relay of a port, if it has one. IPv4 and IPv6 keep the port at the same place.
int connect(int socket, const struct sockaddr *address, socklen_t length) {
    struct sockaddr_in6 copy;
    if (shared && length <= sizeof copy && (address->sa_family == AF_INET || address->sa_family == AF_INET6)) {
        address = memcpy(&copy, address, length);
        unsigned short relay = shared->relay_of_port[ntohs(copy.sin6_port)];
        if (relay) copy.sin6_port = htons(relay);
    }
    return syscall(SYS_connect, socket, address, length);
}

typedef struct Chunk { struct Chunk *next; long arrived, length; char bytes[]; } Chunk;

// Copies one direction of a connection. Each chunk waits for half a round trip, and does not hold up later ones.
static void *carry(void *sockets) {
    int from = (long)sockets >> 32, to = (int)(long)sockets, is_open = 1;
    char buffer[65536];
    prctl(PR_SET_TIMERSLACK, 1);
    for (Chunk *first = 0, *last = 0, *chunk; is_open || first;) {
        long left = first ? first->arrived + wanted(ROUND_TRIP) / 2 - now() : 1000000;
        struct timespec limit = {left / 1000000, left % 1000000 * 1000};
        if (left <= 0) {
            first = (chunk = first)->next;
            record(ROUND_TRIP, 2 * (now() - chunk->arrived));
            send(to, chunk->bytes, chunk->length, MSG_NOSIGNAL);
            free(chunk);
        } else if (ppoll(&(struct pollfd){is_open ? from : -1, POLLIN}, 1, &limit, 0) > 0) {
            long length = read(from, buffer, sizeof buffer);
            if (!(is_open = length > 0)) continue;
            *(chunk = malloc(sizeof *chunk + length)) = (Chunk){0, now(), length};
            memcpy(chunk->bytes, buffer, length);
            *(first ? &last->next : &first) = chunk;
            last = chunk;
        }
    }
    shutdown(to, SHUT_WR);
    close(from);
    close(to);
    return 0;
}

static long copy_of(int socket) {
    setsockopt(socket, SOL_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return fcntl(socket, F_DUPFD_CLOEXEC, 0);
}

static void *relay(void *listener_and_port) {
    struct sockaddr_in server = {AF_INET, htons((long)listener_and_port), {htonl(INADDR_LOOPBACK)}};
    sigset_t signals;
    sigfillset(&signals);
    pthread_sigmask(SIG_BLOCK, &signals, 0);
    for (int in; (in = accept4((long)listener_and_port >> 32, 0, 0, SOCK_CLOEXEC)) >= 0; close(in)) {
        int out = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (!syscall(SYS_connect, out, &server, sizeof server)) {
            start_thread(carry, copy_of(in) << 32 | copy_of(out));
            start_thread(carry, copy_of(out) << 32 | copy_of(in));
        }
        close(out);
    }
    return 0;
}

// Starts a relay to a port on loopback. Returns the port of the relay, or 0.
int delays_relay(int port) {
    struct sockaddr_in own = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
    long listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (bind(listener, &own, sizeof own) || listen(listener, 128)) return 0;
    getsockname(listener, &own, &(socklen_t){sizeof own});
    start_thread(relay, listener << 32 | port);
    return shared->relay_of_port[port] = ntohs(own.sin_port);
}

// Returns the shared memory, or 0.
void *delays_open(const char *path) {
    int file = open(path, O_RDWR | O_CREAT, 0600);
    if (file < 0 || ftruncate(file, sizeof *shared)) return 0;
    void *memory = mmap(0, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
    return shared = memory == MAP_FAILED ? 0 : memory;
}

__attribute__((constructor)) static void begin(void) {
    const char *path = getenv("BENCH_DELAYS");
    if (path && delays_open(path) && !strcmp(program_invocation_short_name, "etcd")) catch_flushes();
}
