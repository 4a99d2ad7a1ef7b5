"""A memory cap: a child of this process's cgroup, v1 or v2."""
import os
import pathlib


def own_cgroup():
    """The directory of this process's memory cgroup, and whether it is v2."""
    groups = [line.split(":", 2) for line in
              pathlib.Path("/proc/self/cgroup").read_text().splitlines()]
    v1 = [path for _, names, path in groups if "memory" in names.split(",")]
    paths = v1 or [path for number, _, path in groups if number == "0"]
    for line in pathlib.Path("/proc/self/mountinfo").read_text().splitlines():
        words = line.split()
        kind, options = words[words.index("-") + 1], words[-1].split(",")
        fits = kind == "cgroup" and "memory" in options if v1 \
            else kind == "cgroup2"
        if fits and paths and pathlib.Path(paths[0]).is_relative_to(words[3]):
            return pathlib.Path(
                words[4], os.path.relpath(paths[0], words[3])), not v1
    raise OSError("no memory cgroup is mounted")


def make_child(stack, own, name):
    child = own / f"kv-bench-{os.getpid()}-{name}"
    child.mkdir()
    stack.callback(child.rmdir)
    return child


def enable_memory(stack, own):
    """A v2 cgroup passes a controller to its children only if it has no
    processes itself. If we are its only one, we move to a child meanwhile."""
    control, procs = own / "cgroup.subtree_control", own / "cgroup.procs"
    pid = str(os.getpid())
    if "memory" in control.read_text().split():
        return
    if procs.read_text().split() != [pid]:
        raise OSError("the cgroup has other processes; try: systemd-run "
                      "--user --scope -p Delegate=yes t/bench/growth")
    (make_child(stack, own, "driver") / "cgroup.procs").write_text(pid)
    stack.callback(procs.write_text, pid)
    control.write_text("+memory")
    stack.callback(control.write_text, "-memory")


def make_cap(stack, size):
    """Returns the words that start a command under the cap. The cgroup lasts
    as long as the ExitStack. Raises OSError where it cannot be made."""
    own, v2 = own_cgroup()
    if v2:
        enable_memory(stack, own)
    child = make_child(stack, own, "cap")
    limit, swap, no_swap = ("memory.max", "memory.swap.max", 0) if v2 else (
        "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", size)
    (child / limit).write_text(str(size))
    if (child / swap).exists():
        (child / swap).write_text(str(no_swap))
    return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', f"{child}/cgroup.procs"]


def evict(directory):
    """Drops the files from the page cache, where they count against the cgroup
    of whoever used them first."""
    for path in pathlib.Path(directory).rglob("*"):
        if path.is_file():
            with path.open("rb") as file:
                os.fsync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
