// Preloaded into a node, this library lists and fails the calls that change the files below FAULTY_DISK_ROOT. faulty-disk.ts steers it
// through the file FAULTY_DISK_CONTROL, which both map or write, and reads the calls from FAULTY_DISK_TRACE.
//
// A failed sync behaves as on Linux: it is reported once, and the pages that were written since the last good sync never reach the disk
// unless they are written again. They get their old content either at once, as after an eviction, or when the process exits, as after a
// remount.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum State { kHealthy, kTracing, kArmed, kHit };
enum Error { kEio, kEioCached, kEioLasting, kFull };
enum { kPageBytes = 4096 };

static struct Control {
  unsigned char state, error;
  char call[14], pattern[240];
} *control;
static const char *root, *trace;

// The content that a page had at the last good sync. Pages are recorded only while a sync of their file is to fail.
static struct Page {
  struct Page *next;
  ino_t inode;
  int fd, is_lost;
  off_t offset;
  char old[kPageBytes];
} *pages;
static pthread_mutex_t pages_lock = PTHREAD_MUTEX_INITIALIZER;

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static int OpenRaw(const char *path, int flags) {
  return syscall(SYS_openat, AT_FDCWD, path, flags | O_CLOEXEC, 0600);
}

__attribute__((constructor)) static void Attach(void) {
  root = getenv("FAULTY_DISK_ROOT");
  trace = getenv("FAULTY_DISK_TRACE");
  if (root == NULL) return;
  const int fd = OpenRaw(getenv("FAULTY_DISK_CONTROL"), O_RDWR);
  control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (control == MAP_FAILED) abort();
  close(fd);
}

static int StateNow(void) { return control == NULL ? kHealthy : __atomic_load_n(&control->state, __ATOMIC_SEQ_CST); }
static int IsFull(void) { return StateNow() == kHit && control->error == kFull; }

// A replica that installs a snapshot moves its log from the directory `wal` to `wal-INDEX`. Both get the first name, so that a fault
// still finds its file.
static const char *WithoutLogIndex(char *name) {
  char *directory = strstr(name, "/wal-");
  if (directory == NULL) return name;
  char *dash = directory + strlen("/wal");
  const char *rest = dash + 1 + strspn(dash + 1, "0123456789");
  if (*rest == '/' || *rest == 0) memmove(dash, rest, strlen(rest) + 1);
  return name;
}

// A path relative to the root, which is "." itself; NULL outside of it.
static const char *Relative(char *absolute) {
  const size_t length = strlen(root);
  if (strncmp(absolute, root, length) != 0) return NULL;
  if (absolute[length] == 0) return ".";
  return absolute[length] == '/' ? WithoutLogIndex(absolute + length) + 1 : NULL;
}

static const char *NameOfDescriptor(int fd, char *buffer) {
  char link[40];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const ssize_t length = StateNow() == kHealthy ? -1 : readlink(link, buffer, PATH_MAX - 1);
  if (length < 0) return NULL;
  buffer[length] = 0;
  return Relative(buffer);
}

// The file itself need not exist.
static const char *NameOfPath(const char *path, char *buffer) {
  if (StateNow() == kHealthy) return NULL;
  if (realpath(path, buffer) != NULL) return Relative(buffer);
  const char *slash = strrchr(path, '/');
  char parent[PATH_MAX];
  snprintf(parent, sizeof parent, "%.*s/", slash ? (int)(slash - path) : 1, slash ? path : ".");
  if (realpath(parent, buffer) == NULL) return NULL;
  strcat(strcat(buffer, "/"), slash ? slash + 1 : path);
  return Relative(buffer);
}

static int IsTarget(const char *call, const char *name) {
  return strcmp(control->call, call) == 0 && fnmatch(control->pattern, name, 0) == 0;
}

// Decides about one call, and sets errno if it fails.
static int Fails(const char *call, const char *name, int needs_space) {
  if (name == NULL) return 0;
  if (StateNow() == kTracing) {
    char line[PATH_MAX + 20];
    const int fd = OpenRaw(trace, O_WRONLY | O_APPEND | O_CREAT);
    syscall(SYS_write, fd, line, snprintf(line, sizeof line, "%s %s\n", call, name));
    close(fd);
    return 0;
  }
  unsigned char armed = kArmed;
  const int is_target = IsTarget(call, name);
  const int is_first = is_target && __atomic_compare_exchange_n(&control->state, &armed, kHit, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST);
  const int lasts = StateNow() == kHit && control->error == kEioLasting && is_target;
  if (!is_first && !lasts && !(needs_space && IsFull())) return 0;
  errno = control->error == kFull ? ENOSPC : EIO;
  return 1;
}

static void Restore(const struct Page *page) {
  struct stat file;
  fstat(page->fd, &file);
  const off_t bytes = file.st_size - page->offset;
  if (bytes > 0) syscall(SYS_pwrite64, page->fd, page->old, bytes < kPageBytes ? bytes : kPageBytes, page->offset);
}

// Forgets the recorded pages of a file that overlap a range, and are lost or not.
static void Forget(ino_t inode, off_t from, off_t to, int is_lost) {
  for (struct Page **at = &pages, *page; (page = *at) != NULL;) {
    if (page->inode != inode || page->is_lost != is_lost || page->offset + kPageBytes <= from || page->offset >= to) {
      at = &page->next;
      continue;
    }
    *at = page->next;
    close(page->fd);
    free(page);
  }
}

static void Record(int fd, ino_t inode, off_t offset) {
  for (const struct Page *page = pages; page != NULL; page = page->next)
    if (page->inode == inode && page->offset == offset) return;
  char link[40];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  struct Page *page = calloc(1, sizeof *page);
  *page = (struct Page){.next = pages, .inode = inode, .fd = OpenRaw(link, O_RDWR), .offset = offset};
  syscall(SYS_pread64, page->fd, page->old, kPageBytes, offset);
  pages = page;
}

// Whether a change of the bytes from `offset` on fails. An offset of -1 is the descriptor's position.
static int ChangeFails(const char *call, int fd, off_t offset, off_t bytes, int may_grow) {
  char buffer[PATH_MAX];
  const char *name = NameOfDescriptor(fd, buffer);
  struct stat file;
  if ((name == NULL && pages == NULL) || fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) return 0;
  if (offset < 0) offset = fcntl(fd, F_GETFL) & O_APPEND ? file.st_size : lseek(fd, 0, SEEK_CUR);
  if (Fails(call, name, may_grow && offset + bytes > file.st_size)) return 1;
  pthread_mutex_lock(&pages_lock);
  Forget(file.st_ino, offset, offset + bytes, 1);
  if (name != NULL && strcmp(call, "write") == 0 && StateNow() >= kArmed && IsTarget("sync", name) &&
      (StateNow() == kArmed || control->error == kEioLasting))
    for (off_t at = offset - offset % kPageBytes; at < offset + bytes; at += kPageBytes) Record(fd, file.st_ino, at);
  pthread_mutex_unlock(&pages_lock);
  return 0;
}

static int SyncFails(int fd) {
  char buffer[PATH_MAX];
  const int fails = Fails("sync", NameOfDescriptor(fd, buffer), 0), error = errno;
  struct stat file;
  fstat(fd, &file);
  pthread_mutex_lock(&pages_lock);
  for (struct Page *page = pages; page != NULL && fails; page = page->next) {
    if (page->inode != file.st_ino) continue;
    if (control->error == kEioCached) page->is_lost = 1;
    else Restore(page);
  }
  Forget(file.st_ino, 0, LONG_MAX, 0);
  pthread_mutex_unlock(&pages_lock);
  errno = error;
  return fails;
}

__attribute__((destructor)) static void Remount(void) {
  pthread_mutex_lock(&pages_lock);
  for (const struct Page *page = pages; page != NULL; page = page->next)
    if (page->is_lost) Restore(page);
  pthread_mutex_unlock(&pages_lock);
}

static int PathFails(const char *call, const char *path, int needs_space) {
  char buffer[PATH_MAX];
  return Fails(call, NameOfPath(path, buffer), needs_space);
}

static int CreateFails(const char *path) {
  return StateNow() != kHealthy && access(path, F_OK) != 0 && PathFails("create", path, 1);
}

static off_t BytesOf(const struct iovec *parts, int count) {
  off_t bytes = 0;
  while (count-- > 0) bytes += parts[count].iov_len;
  return bytes;
}

ssize_t write(int fd, const void *data, size_t bytes) {
  return ChangeFails("write", fd, -1, bytes, 1) ? -1 : syscall(SYS_write, fd, data, bytes);
}
ssize_t writev(int fd, const struct iovec *parts, int count) {
  return ChangeFails("write", fd, -1, BytesOf(parts, count), 1) ? -1 : syscall(SYS_writev, fd, parts, count);
}
ssize_t pwrite64(int fd, const void *data, size_t bytes, off_t offset) {
  return ChangeFails("write", fd, offset, bytes, 1) ? -1 : syscall(SYS_pwrite64, fd, data, bytes, offset);
}
ssize_t pwritev64(int fd, const struct iovec *parts, int count, off_t offset) {
  return ChangeFails("write", fd, offset, BytesOf(parts, count), 1) ? -1 : syscall(SYS_pwritev, fd, parts, count, offset, 0);
}
ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset) { return pwrite64(fd, data, bytes, offset); }
ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t offset) { return pwritev64(fd, parts, count, offset); }

// LevelDB writes through stdio, whose own calls of write cannot be replaced.
#undef fwrite_unlocked
size_t fwrite_unlocked(const void *data, size_t size, size_t count, FILE *stream) {
  return ChangeFails("write", fileno(stream), ftello(stream), size * count, 1) ? 0 : REAL(fwrite_unlocked)(data, size, count, stream);
}
FILE *fopen64(const char *path, const char *mode) {
  return mode[0] != 'r' && CreateFails(path) ? NULL : REAL(fopen64)(path, mode);
}

int fsync(int fd) { return SyncFails(fd) ? -1 : REAL(fsync)(fd); }
int fdatasync(int fd) { return SyncFails(fd) ? -1 : REAL(fdatasync)(fd); }

int ftruncate64(int fd, off_t bytes) {
  return ChangeFails("resize", fd, bytes, LONG_MAX - bytes, 0) ? -1 : REAL(ftruncate64)(fd, bytes);
}
int fallocate64(int fd, int mode, off_t offset, off_t bytes) {
  char buffer[PATH_MAX];
  return Fails("resize", NameOfDescriptor(fd, buffer), 1) ? -1 : REAL(fallocate64)(fd, mode, offset, bytes);
}

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  const mode_t mode = va_arg(rest, mode_t);
  va_end(rest);
  if (flags & O_CREAT && CreateFails(path)) return -1;
  const int fd = syscall(SYS_openat, AT_FDCWD, path, flags, mode);
  struct stat file;
  if (flags & O_TRUNC && fd >= 0 && fstat(fd, &file) == 0) {
    pthread_mutex_lock(&pages_lock);
    Forget(file.st_ino, 0, LONG_MAX, 1);
    pthread_mutex_unlock(&pages_lock);
  }
  return fd;
}
int mkdir(const char *path, mode_t mode) { return CreateFails(path) ? -1 : REAL(mkdir)(path, mode); }
int rename(const char *from, const char *to) { return PathFails("rename", from, 0) ? -1 : REAL(rename)(from, to); }
int unlink(const char *path) {
  return StateNow() != kHealthy && access(path, F_OK) == 0 && PathFails("remove", path, 0) ? -1 : REAL(unlink)(path);
}

int statfs64(const char *path, struct statfs64 *disk) {
  char buffer[PATH_MAX];
  const int result = REAL(statfs64)(path, disk);
  if (result == 0 && IsFull() && NameOfPath(path, buffer) != NULL) disk->f_bavail = disk->f_bfree = 0;
  return result;
}
int statvfs64(const char *path, struct statvfs64 *disk) {
  char buffer[PATH_MAX];
  const int result = REAL(statvfs64)(path, disk);
  if (result == 0 && IsFull() && NameOfPath(path, buffer) != NULL) disk->f_bavail = disk->f_bfree = 0;
  return result;
}
