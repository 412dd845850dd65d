// Makes a process's disk hang or slow down. Load it with LD_PRELOAD, and set SYNC_FAULTS to a directory.
// While the file PID.hung exists there, no sync returns. While PID.slow exists, each sync takes half a second longer.

#define _GNU_SOURCE
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { POLL_MICROSECONDS = 10000, SLOW_MICROSECONDS = 500000 };

static int has_fault(const char *name) {
    const char *directory = getenv("SYNC_FAULTS");
    if (directory == NULL) {
        return 0;
    }
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%d.%s", directory, (int)getpid(), name);
    return access(path, F_OK) == 0;
}

static int sync_late(long call, int descriptor) {
    while (has_fault("hung")) {
        usleep(POLL_MICROSECONDS);
    }
    if (has_fault("slow")) {
        usleep(SLOW_MICROSECONDS);
    }
    return (int)syscall(call, descriptor);
}

int fsync(int descriptor) { return sync_late(SYS_fsync, descriptor); }

int fdatasync(int descriptor) { return sync_late(SYS_fdatasync, descriptor); }
