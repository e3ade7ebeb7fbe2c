// A slow or failing disk for tests. This library is preloaded into a daemon, and reads the file $WEFT_TEST_DISK before each write and sync
// of a file. "slow N": a sync takes N ms. "fail N": writes and syncs fail with errno N. "torn N": only syncs fail. Anything else, or no
// such file: the disk works.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))

/** Returns the errno to fail with; 0: none. */
static int disk(int fd, int is_sync) {
  struct stat about;
  const char *path = getenv("WEFT_TEST_DISK");
  char text[32] = "";
  int number = 0;
  if (path == NULL || fstat(fd, &about) != 0 || !S_ISREG(about.st_mode)) return 0;
  int control = open(path, O_RDONLY | O_CLOEXEC);
  if (control < 0) return 0;
  if (read(control, text, sizeof text - 1) < 0) text[0] = 0;
  close(control);
  if (is_sync && sscanf(text, "slow %d", &number) == 1) {
    struct timespec time = {number / 1000, number % 1000 * 1000000L};
    nanosleep(&time, NULL);
    return 0;
  }
  if (is_sync && sscanf(text, "torn %d", &number) == 1) return number;
  return sscanf(text, "fail %d", &number) == 1 ? number : 0;
}

#define ON_GOOD_DISK(is_sync, call) \
  int number = disk(fd, is_sync);   \
  if (number == 0) return call;     \
  errno = number;                   \
  return -1

int fsync(int fd) {
  ON_GOOD_DISK(1, REAL(fsync)(fd));
}
int fdatasync(int fd) {
  ON_GOOD_DISK(1, REAL(fdatasync)(fd));
}
ssize_t write(int fd, const void *bytes, size_t count) {
  ON_GOOD_DISK(0, REAL(write)(fd, bytes, count));
}
ssize_t pwrite(int fd, const void *bytes, size_t count, off_t at) {
  ON_GOOD_DISK(0, REAL(pwrite)(fd, bytes, count, at));
}
ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t at) {
  ON_GOOD_DISK(0, REAL(pwrite64)(fd, bytes, count, at));
}
ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t at) {
  ON_GOOD_DISK(0, REAL(pwritev)(fd, parts, count, at));
}
