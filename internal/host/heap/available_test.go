package heap

import (
	"testing"
	"testing/fstest"
)

const (
	v2Mount = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
	v1Mount = "35 31 0:32 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory\n"
)

func TestAvailable_CgroupOrMachine_ReturnsLimitAndSource(t *testing.T) {
	for _, c := range []struct {
		name   string
		files  map[string]string
		bytes  int
		source string
	}{
		{"nothing to read", nil, 0, "unknown"},
		{"no control group", map[string]string{"proc/meminfo": "MemFree: 1 kB\nMemTotal:   2048 kB\n"}, 2 << 20, "machine"},
		{"version 2", map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "proc/self/mountinfo": v2Mount,
			"sys/fs/cgroup/a/b/memory.max": "1000000\n",
		}, 1000000, "cgroup"},
		{"version 2, a group above has less", map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "proc/self/mountinfo": v2Mount,
			"sys/fs/cgroup/a/b/memory.max": "1000000\n", "sys/fs/cgroup/a/memory.max": "900000\n",
		}, 900000, "cgroup"},
		{"version 2, no limit", map[string]string{
			"proc/self/cgroup": "0::/a\n", "proc/self/mountinfo": v2Mount, "sys/fs/cgroup/a/memory.max": "max\n",
			"proc/meminfo": "MemTotal: 2048 kB\n",
		}, 2 << 20, "machine"},
		{"version 2, a container with a namespace", map[string]string{
			"proc/self/cgroup": "0::/\n", "proc/self/mountinfo": v2Mount, "sys/fs/cgroup/memory.max": "700000\n",
		}, 700000, "cgroup"},
		{"version 1 beside version 2", map[string]string{
			"proc/self/cgroup":                             "4:memory:/a\n3:cpu,cpuacct:/x\n0::/\n",
			"proc/self/mountinfo":                          v1Mount + "41 31 0:38 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n",
			"sys/fs/cgroup/memory/a/memory.limit_in_bytes": "500000\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, 500000, "cgroup"},
		{"version 1, a container that sees the path of the host", map[string]string{
			"proc/self/cgroup":                           "4:memory:/docker/abc\n",
			"proc/self/mountinfo":                        "35 31 0:32 /docker/abc /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "400000\n",
		}, 400000, "cgroup"},
		{"version 1, no limit", map[string]string{
			"proc/self/cgroup": "4:memory:/\n", "proc/self/mountinfo": v1Mount,
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n", "proc/meminfo": "MemTotal: 2048 kB\n",
		}, 2 << 20, "machine"},
		{"a limit above the machine's memory", map[string]string{
			"proc/self/cgroup": "0::/\n", "proc/self/mountinfo": v2Mount, "sys/fs/cgroup/memory.max": "4000000\n",
			"proc/meminfo": "MemTotal: 2048 kB\n",
		}, 2 << 20, "machine"},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := fstest.MapFS{}
			for name, text := range c.files {
				root[name] = &fstest.MapFile{Data: []byte(text)}
			}
			if bytes, source := Available(root); bytes != c.bytes || source != c.source {
				t.Errorf("%d bytes by %s, want %d by %s", bytes, source, c.bytes, c.source)
			}
		})
	}
}
