// Loaded first, this imitates a sandbox of macOS that forbids System V semaphores: LMDB's addon aborts the process when it opens a file.
const { dlopen } = process;

process.dlopen = (addon, ...values) => {
  dlopen(addon, ...values);
  addon.exports.Env = class {
    open() {
      process.kill(process.pid, "SIGABRT");
    }
  };
};
