/* Loaded into a program with LD_PRELOAD: while the file that SLOW_DISK names exists, no write or sync of a file returns. A call
 * that has to wait makes that file one byte long, which shows that the stall had an effect. `fsfreeze` is not used, because an
 * interrupted run would leave processes that cannot be killed. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static void wait_while_stalled(int file) {
    const char *sign = getenv("SLOW_DISK");
    int before = errno;
    struct stat status;
    if (sign && fstat(file, &status) == 0 && (S_ISREG(status.st_mode) || S_ISDIR(status.st_mode)) && truncate(sign, 1) == 0) {
        while (access(sign, F_OK) == 0) {
            usleep(10 * 1000);
        }
    }
    errno = before;
}

#define STALL(result, name, parameters, arguments)   \
    result name parameters {                         \
        static result(*_Atomic real) parameters;     \
        if (!real) {                                 \
            real = dlsym(RTLD_NEXT, #name);          \
        }                                            \
        wait_while_stalled(file);                    \
        return real arguments;                       \
    }

STALL(int, fsync, (int file), (file))
STALL(int, fdatasync, (int file), (file))
STALL(ssize_t, write, (int file, const void *bytes, size_t size), (file, bytes, size))
STALL(ssize_t, writev, (int file, const struct iovec *parts, int count), (file, parts, count))
STALL(ssize_t, pwrite64, (int file, const void *bytes, size_t size, off64_t at), (file, bytes, size, at))

static void on_pwritev(int signal, siginfo_t *info, void *context) {
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    int before = errno;
    (void)signal;
    (void)info;
    wait_while_stalled((int)registers[REG_RDI]);
    long result = syscall(SYS_pwritev2, registers[REG_RDI], registers[REG_RSI], registers[REG_RDX], registers[REG_R10], 0L, 0L);
    registers[REG_RAX] = result < 0 ? -errno : result;
    errno = before;
}

/* The broker appends to its logs with `pwritev`, past the C library. The kernel turns that call into a signal. */
__attribute__((constructor)) static void trap_pwritev(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwritev, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    struct sigaction action = {.sa_sigaction = on_pwritev, .sa_flags = SA_SIGINFO};
    if (sigaction(SIGSYS, &action, NULL) || prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) ||
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program)) {
        abort();
    }
}
