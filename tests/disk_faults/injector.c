/* Fails chosen file calls below one directory, and writes every call there to a journal. Load it with LD_PRELOAD. It needs Linux and glibc.

   Two environment variables control it, and are read at each call, so that a forked child can set them for itself:

   DISK_DIRECTORY   The directory to watch. The journal is the existing file DIRECTORY.journal, which all processes share.
   DISK_FAULT       "FIRST LAST ACTION ERRNO ,CALL,CALL,". Only the calls of processes with this variable are numbered. Those from FIRST to
                    LAST fail with ERRNO if their kind is listed. With the ACTION "short", call FIRST writes half of its bytes instead,
                    and with "kill", it kills the process.

   injection.py describes the journal. An fsync is recorded but not done, because power_cut.py works out its effect.
   The injector of strace would not do, because it can neither select a whole directory nor count across processes. */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define PATH_BYTES 2048
#define COUNTER_BYTES 16 /* The journal begins with the number of the latest call, padded to this size. */
#define CALLER __builtin_return_address(0)

/* Makes one of our functions replace a function of libc. Builds of Python and SQLite differ in the names that they call. */
#define REPLACES(symbol, function) extern __typeof(function) our_##symbol __asm__(#symbol) __attribute__((alias(#function)));

struct call {
    const char *kind;
    int journal; /* locked from `begin` to `end`, so that the journal has the calls in their real order; -1 if the call isn't watched */
    long number; /* 0 in a process without DISK_FAULT */
    int injected_errno, is_short, is_from_sqlite;
    long inode, parent, target_parent; /* the file, the directory that has its name, and the directory of its new name */
    long offset, data_bytes;
    const void *data;
    char path[PATH_BYTES], target[PATH_BYTES];
};

/* -- paths */

static int real_stat(int directory, const char *name, struct stat *status, int flags) {
    return syscall(SYS_newfstatat, directory, name, status, flags);
}

/* Finds the absolute path of `name` in an open directory or, without a name, of the open file itself. */
static void find_path(int descriptor, const char *name, char *path) {
    long length = 0;
    if (!name || *name != '/') {
        char link[40] = "/proc/self/cwd";
        if (descriptor != AT_FDCWD) sprintf(link, "/proc/self/fd/%d", descriptor);
        length = syscall(SYS_readlinkat, AT_FDCWD, link, path, PATH_BYTES / 2);
        if (length < 0) length = 0;
        if (name) path[length++] = '/';
    }
    snprintf(path + length, PATH_BYTES / 2 - 1, "%s", name ? name : "");
    for (length = strlen(path); length > 1 && path[length - 1] == '/'; length--) path[length - 1] = 0;
}

static long inode_of_parent(const char *path) {
    char parent[PATH_BYTES];
    struct stat status;
    *strrchr(strcpy(parent, path), '/') = 0;
    return real_stat(AT_FDCWD, parent, &status, 0) ? 0 : status.st_ino;
}

/* -- the journal, and the fault */

static long next_number(int journal) {
    char text[COUNTER_BYTES + 1] = "";
    syscall(SYS_pread64, journal, text, COUNTER_BYTES, 0);
    long number = atol(text) + 1;
    snprintf(text, sizeof text, "%*d\n", COUNTER_BYTES - 1, (int)number);
    syscall(SYS_pwrite64, journal, text, COUNTER_BYTES, 0);
    return number;
}

/* Records a call, and unlocks the journal. Returns `result`, and keeps errno. */
static long end(struct call *call, long result) {
    if (call->journal < 0) return result;
    int saved_errno = errno;
    char line[2 * PATH_BYTES + 300];
    struct iovec parts[] = {{line, 0}, {(void *)call->data, call->data_bytes}};
    parts[0].iov_len = sprintf(
        line, "%ld\t%s\t%d\t%d\t%d\t%ld\t%ld\t%ld\t%ld\t%ld\t%s\t%s\n", call->number, call->kind, result < 0 ? saved_errno : 0,
        call->injected_errno || call->is_short, call->is_from_sqlite, call->inode, call->parent, call->target_parent, call->offset,
        call->data_bytes, call->path, call->target);
    syscall(SYS_lseek, call->journal, 0, SEEK_END);
    syscall(SYS_writev, call->journal, parts, 2);
    syscall(SYS_flock, call->journal, LOCK_UN); /* Closing isn't enough if another thread has forked meanwhile. */
    syscall(SYS_close, call->journal);
    errno = saved_errno;
    return result;
}

static void decide_fault(struct call *call, const char *fault, int exists) {
    long first, last;
    int error;
    char action[10], kinds[200], kind[30];
    if (sscanf(fault, "%ld %ld %9s %d %199s", &first, &last, action, &error, kinds) != 5) abort();
    call->number = next_number(call->journal);
    sprintf(kind, ",%s,", call->kind);
    if (call->number < first || call->number > last || !strstr(kinds, kind)) return;
    /* The kernel looks a name up before it needs the disk, so these calls have their usual result. */
    int removes = !strcmp(call->kind, "unlink") || !strcmp(call->kind, "rename");
    if (exists ? !strcmp(call->kind, "mkdir") : removes && error != EROFS) return;
    if (call->number == first && !strcmp(action, "short")) {
        call->is_short = !strcmp(call->kind, "write");
        return;
    }
    call->injected_errno = error;
    if (!strcmp(action, "kill")) {
        errno = error;
        end(call, -1);
        kill(getpid(), SIGKILL);
    }
}

/* Begins a call on `name` in the directory `descriptor` or, without a name, on the open file `descriptor`.
   Returns whether the call must fail, in which case errno is set. */
static int begin(struct call *call, const char *kind, int descriptor, const char *name, void *caller) {
    int saved_errno = errno;
    const char *directory = getenv("DISK_DIRECTORY"), *fault = getenv("DISK_FAULT");
    memset(call, 0, __builtin_offsetof(struct call, path));
    call->journal = -1;
    if (!directory) return 0;
    find_path(descriptor, name, call->path);
    errno = saved_errno;
    size_t length = strlen(directory);
    if (strncmp(call->path, directory, length) || (call->path[length] && call->path[length] != '/')) return 0;

    struct stat status;
    int exists = !real_stat(descriptor, name ? name : "", &status, name ? AT_SYMLINK_NOFOLLOW : AT_EMPTY_PATH);
    if (exists && S_ISFIFO(status.st_mode)) return 0; /* A pipe needs no disk, and might block while the journal is locked. */
    if (!strcmp(kind, "create") && exists) kind = "open-to-write";
    if (!strcmp(kind, "sync") && exists && S_ISDIR(status.st_mode)) kind = "sync-directory";
    call->kind = kind;
    call->inode = exists ? status.st_ino : 0;
    call->parent = name ? inode_of_parent(call->path) : 0;
    call->target[0] = 0;
    Dl_info library;
    call->is_from_sqlite = dladdr(caller, &library) && strstr(strrchr(library.dli_fname, '/') ?: "", "sqlite");

    char journal[PATH_BYTES];
    snprintf(journal, sizeof journal, "%s.journal", directory);
    call->journal = syscall(SYS_openat, AT_FDCWD, journal, O_RDWR | O_CLOEXEC);
    if (call->journal < 0) return 0;
    while (syscall(SYS_flock, call->journal, LOCK_EX) && errno == EINTR) continue;
    if (fault) decide_fault(call, fault, exists);
    errno = call->injected_errno ?: saved_errno;
    return call->injected_errno;
}

/* Runs `real_call` unless it must fail, and records it. */
#define WATCHED(call, kind, descriptor, name, real_call) end(&call, begin(&call, kind, descriptor, name, CALLER) ? -1 : (real_call))

/* -- opening */

static int open_file(int directory, const char *name, int flags, int mode, void *caller) {
    const char *kind = flags & O_ACCMODE ? "open-to-write" : "open";
    if (flags & O_CREAT) kind = "create";
    if ((flags & O_TMPFILE) == O_TMPFILE) kind = "create-unnamed";
    struct call call;
    int file = begin(&call, kind, directory, name, caller) ? -1 : syscall(SYS_openat, directory, name, flags, mode);
    struct stat status;
    if (call.journal >= 0 && file >= 0 && !real_stat(file, "", &status, AT_EMPTY_PATH)) {
        call.inode = status.st_ino;
        call.offset = status.st_size; /* This shows the effect of O_TRUNC. */
    }
    return end(&call, file);
}
static int on_openat(int directory, const char *name, int flags, int mode) { return open_file(directory, name, flags, mode, CALLER); }
static int on_open(const char *name, int flags, int mode) { return open_file(AT_FDCWD, name, flags, mode, CALLER); }
REPLACES(open, on_open) REPLACES(open64, on_open) REPLACES(__open_2, on_open) REPLACES(__open64_2, on_open)
REPLACES(openat, on_openat) REPLACES(openat64, on_openat) REPLACES(__openat_2, on_openat) REPLACES(__openat64_2, on_openat)

static DIR *on_opendir(const char *name) {
    DIR *(*real)(const char *) = dlsym(RTLD_NEXT, "opendir");
    struct call call;
    return WATCHED(call, "list", AT_FDCWD, name, 0) ? NULL : real(name);
}
static DIR *on_fdopendir(int directory) {
    DIR *(*real)(int) = dlsym(RTLD_NEXT, "fdopendir");
    struct call call;
    return WATCHED(call, "list", directory, NULL, 0) ? NULL : real(directory);
}
REPLACES(opendir, on_opendir) REPLACES(fdopendir, on_fdopendir)

/* -- reading */

static int on_fstatat(int directory, const char *name, struct stat *status, int flags) {
    struct call call;
    return WATCHED(call, "stat", directory, name, real_stat(directory, name, status, flags));
}
static int on_stat(const char *name, struct stat *status) {
    struct call call;
    return WATCHED(call, "stat", AT_FDCWD, name, real_stat(AT_FDCWD, name, status, 0));
}
static int on_lstat(const char *name, struct stat *status) {
    struct call call;
    return WATCHED(call, "stat", AT_FDCWD, name, real_stat(AT_FDCWD, name, status, AT_SYMLINK_NOFOLLOW));
}
REPLACES(stat, on_stat) REPLACES(stat64, on_stat) REPLACES(lstat, on_lstat) REPLACES(lstat64, on_lstat)
REPLACES(fstatat, on_fstatat) REPLACES(fstatat64, on_fstatat)

/* Programs that were built for glibc before 2.33 pass the version of `struct stat` first. */
static int on_xstat(int version, const char *name, struct stat *status) {
    struct call call;
    return WATCHED(call, "stat", AT_FDCWD, name, real_stat(AT_FDCWD, name, status, 0));
}
static int on_lxstat(int version, const char *name, struct stat *status) {
    struct call call;
    return WATCHED(call, "stat", AT_FDCWD, name, real_stat(AT_FDCWD, name, status, AT_SYMLINK_NOFOLLOW));
}
static int on_fxstatat(int version, int directory, const char *name, struct stat *status, int flags) {
    return on_fstatat(directory, name, status, flags);
}
REPLACES(__xstat, on_xstat) REPLACES(__xstat64, on_xstat) REPLACES(__lxstat, on_lxstat) REPLACES(__lxstat64, on_lxstat)
REPLACES(__fxstatat, on_fxstatat) REPLACES(__fxstatat64, on_fxstatat)

static long on_read(int file, void *buffer, size_t count) {
    struct call call;
    return WATCHED(call, "read", file, NULL, syscall(SYS_read, file, buffer, count));
}
static long on_pread(int file, void *buffer, size_t count, long offset) {
    struct call call;
    return WATCHED(call, "read", file, NULL, syscall(SYS_pread64, file, buffer, count, offset));
}
REPLACES(read, on_read) REPLACES(pread, on_pread) REPLACES(pread64, on_pread)

/* -- writing */

/* An offset of -1 stands for the file's position. */
static long write_file(int file, const void *data, size_t count, long offset, void *caller) {
    struct call call;
    if (begin(&call, "write", file, NULL, caller)) return end(&call, -1);
    if (call.is_short) count = (count + 1) / 2;
    long written = offset < 0 ? syscall(SYS_write, file, data, count) : syscall(SYS_pwrite64, file, data, count, offset);
    if (call.journal >= 0 && written > 0) {
        call.offset = offset < 0 ? lseek(file, 0, SEEK_CUR) - written : offset;
        call.data = data;
        call.data_bytes = written;
    }
    return end(&call, written);
}
static long on_write(int file, const void *data, size_t count) { return write_file(file, data, count, -1, CALLER); }
static long on_pwrite(int file, const void *data, size_t count, long offset) { return write_file(file, data, count, offset, CALLER); }
REPLACES(write, on_write) REPLACES(pwrite, on_pwrite) REPLACES(pwrite64, on_pwrite)

/* A read and a write, so that either can fail, and the journal gets the data. Like the real call, it may copy less than `count`. */
static long on_sendfile(int target, int source, long *offset, size_t count) {
    if (!getenv("DISK_DIRECTORY")) return syscall(SYS_sendfile, target, source, offset, count);
    if (count > 1 << 20) count = 1 << 20;
    char *buffer = malloc(count);
    long start = offset ? *offset : lseek(source, 0, SEEK_CUR);
    long copied = on_pread(source, buffer, count, start);
    if (copied > 0) copied = on_write(target, buffer, copied);
    if (copied > 0 && offset) *offset += copied;
    if (copied > 0 && !offset) lseek(source, start + copied, SEEK_SET);
    free(buffer);
    return copied;
}
static long on_copy_file_range(int source, long *source_offset, int target, long *target_offset, size_t count, unsigned flags) {
    if (getenv("DISK_DIRECTORY") && !target_offset) return on_sendfile(target, source, source_offset, count);
    return syscall(SYS_copy_file_range, source, source_offset, target, target_offset, count, flags);
}
REPLACES(sendfile, on_sendfile) REPLACES(sendfile64, on_sendfile) REPLACES(copy_file_range, on_copy_file_range)

static int on_ftruncate(int file, long size) {
    struct call call;
    int fails = begin(&call, "truncate", file, NULL, CALLER);
    call.offset = size;
    return end(&call, fails ? -1 : syscall(SYS_ftruncate, file, size));
}
static int on_posix_fallocate(int file, long offset, long length) {
    struct call call;
    int fails = begin(&call, "allocate", file, NULL, CALLER);
    call.offset = offset + length;
    return end(&call, fails ? -1 : syscall(SYS_fallocate, file, 0, offset, length)) ? errno : 0;
}
REPLACES(ftruncate, on_ftruncate) REPLACES(ftruncate64, on_ftruncate)
REPLACES(posix_fallocate, on_posix_fallocate) REPLACES(posix_fallocate64, on_posix_fallocate)

static int on_fsync(int file) {
    struct call call;
    return WATCHED(call, "sync", file, NULL, 0);
}
REPLACES(fsync, on_fsync) REPLACES(fdatasync, on_fsync)

/* -- names */

static int on_mkdirat(int directory, const char *name, int mode) {
    struct call call;
    struct stat status;
    int result = begin(&call, "mkdir", directory, name, CALLER) ? -1 : syscall(SYS_mkdirat, directory, name, mode);
    if (call.journal >= 0 && !result && !real_stat(directory, name, &status, 0)) call.inode = status.st_ino;
    return end(&call, result);
}
static int on_mkdir(const char *name, int mode) { return on_mkdirat(AT_FDCWD, name, mode); }
REPLACES(mkdirat, on_mkdirat) REPLACES(mkdir, on_mkdir)

static int on_unlinkat(int directory, const char *name, int flags) {
    struct call call;
    return WATCHED(call, "unlink", directory, name, syscall(SYS_unlinkat, directory, name, flags));
}
static int on_unlink(const char *name) {
    struct call call;
    return WATCHED(call, "unlink", AT_FDCWD, name, syscall(SYS_unlinkat, AT_FDCWD, name, 0));
}
static int on_rmdir(const char *name) { return on_unlinkat(AT_FDCWD, name, AT_REMOVEDIR); }
REPLACES(unlinkat, on_unlinkat) REPLACES(unlink, on_unlink) REPLACES(rmdir, on_rmdir)

static int add_name(const char *kind, long system_call, int directory, const char *name, int new_directory, const char *new_name, int flags) {
    struct call call;
    int fails = begin(&call, kind, directory, name, NULL);
    if (call.journal >= 0) {
        find_path(new_directory, new_name, call.target);
        call.target_parent = inode_of_parent(call.target);
        errno = call.injected_errno;
    }
    return end(&call, fails ? -1 : syscall(system_call, directory, name, new_directory, new_name, flags));
}
static int on_linkat(int directory, const char *name, int new_directory, const char *new_name, int flags) {
    return add_name("link", SYS_linkat, directory, name, new_directory, new_name, flags);
}
static int on_renameat(int directory, const char *name, int new_directory, const char *new_name) {
    return add_name("rename", SYS_renameat2, directory, name, new_directory, new_name, 0);
}
static int on_link(const char *name, const char *new_name) { return on_linkat(AT_FDCWD, name, AT_FDCWD, new_name, 0); }
static int on_rename(const char *name, const char *new_name) { return on_renameat(AT_FDCWD, name, AT_FDCWD, new_name); }
REPLACES(linkat, on_linkat) REPLACES(link, on_link) REPLACES(renameat, on_renameat) REPLACES(rename, on_rename)
