package slownode

import (
	"slices"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/cluster/peer"
)

func TestCPULimitsAreFoundInBothCgroupVersionsAndInParents(t *testing.T) {
	for cgroup, files := range map[string]map[string]string{
		"/sys/fs/cgroup/pod": {
			"proc/self/cgroup": "0::/pod/app\n", "sys/fs/cgroup/pod/app/cpu.max": "max 100000\n",
			"sys/fs/cgroup/pod/cpu.max": "50000 100000\n", "sys/fs/cgroup/pod/cpu.stat": "nr_periods 9\nnr_throttled 7\nthrottled_usec 3000\n",
		},
		"/sys/fs/cgroup/cpu": {
			"proc/self/cgroup":                   "3:cpuset:/\n2:cpu,cpuacct:/only/on/the/host\n0::/\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us": "50000\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/cpu/cpu.stat": "nr_throttled 7\nthrottled_time 3000000\n",
		},
	} {
		root := fstest.MapFS{}
		for name, text := range files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got, want := cpuLimits(root), []cpuLimit{{cgroup, 0.5, 100 * time.Millisecond, 7, 3 * time.Millisecond}}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestOnlyLastingThrottlingCounts(t *testing.T) {
	var th throttle
	now, own := time.Now(), cpuLimit{cgroup: "own", cores: 0.1, period: 100 * time.Millisecond, throttled: 5000, stopped: time.Hour}
	parent := cpuLimit{cgroup: "parent", cores: 1, period: own.period}
	for _, step := range []struct {
		seconds, periods int64
		want             bool
	}{{3, 0, false}, {1, 10, false}, {20, 1, false}, {3, 10, true}, {10, 0, true}, {10, 0, false}} {
		for range step.seconds {
			now = now.Add(time.Second)
			parent.throttled += step.periods
			parent.stopped += time.Duration(step.periods) * 80 * time.Millisecond
			th.observe(now, []cpuLimit{own, parent})
		}
		if (th.share > 0) != step.want || (step.periods > 0 && th.limit.cgroup != "parent") {
			t.Errorf("after %+v, the share is %v in cgroup %s", step, th.share, th.limit.cgroup)
		}
	}
}

func TestANodeStaysSlowWhileItsLimitRemains(t *testing.T) {
	type step struct {
		quota  quota
		sample peer.Delays
		want   string
	}
	low, equal := quota{cores: 0.1, throttled: true, stopped: time.Second, higher: 2}, quota{cores: 0.1, throttled: true, stopped: time.Second}
	slowDisk := peer.Delays{Disk: time.Second}
	for name, steps := range map[string][]step{
		"a quota is not blamed on the network": {{low, peer.Delays{Network: time.Second}, "cpu"}},
		"a quota is raised":                    {{low, fast, "cpu"}, {quota{cores: 0.1, higher: 2}, fast, "cpu"}, {quota{cores: 1, higher: 2}, fast, ""}},
		"a quota is removed":                   {{low, slowDisk, "cpu"}, {quota{}, fast, ""}},
		"all nodes have the same quota":        {{equal, starved, ""}},
		"the peers run an older release":       {{quota{cores: 0.1, throttled: true, stopped: time.Second, unknown: 2}, fast, ""}},
		"rare throttling hides no slow disk":   {{quota{cores: 2, stopped: 100 * time.Millisecond}, slowDisk, "disk"}},
		"a slow disk has little to do":         {{quota{}, slowDisk, "disk"}, {quota{}, fast, "disk"}},
	} {
		var d detector
		now := time.Now()
		for i, s := range steps {
			for range 900 {
				now, d.quota = now.Add(time.Second), s.quota
				d.observe(now, s.sample, []peer.Delays{fast, fast}, 3)
			}
			if d.cause != s.want {
				t.Errorf("%s, step %d: the cause is %q, want %q", name, i, d.cause, s.want)
			}
		}
	}
}

func TestAProbeTellsASlowDiskFromARecoveredOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		if err := disk.MkdirAll("/log"); err != nil {
			t.Fatal(err)
		}
		for delay, want := range map[time.Duration]bool{100 * time.Millisecond: false, time.Millisecond: true} {
			disk.Slow(delay)
			if got, err := probeDisk(t.Context(), disk, "/log/probe", fastWrite); got != want || err != nil {
				t.Errorf("with a delay of %v, the disk is fast: %t, %v", delay, got, err)
			}
		}
	})
}
