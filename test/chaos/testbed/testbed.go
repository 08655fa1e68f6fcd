// Package testbed runs a cluster of Warren processes and provides primitives for fault injection. Each process has its own network
// namespace and its own loop-mounted ext4 file system.
//
// The calling process must be started with Isolate. The bridge, the firewall rules, the mounts and the disk images then exist only in that
// process's namespaces. The kernel releases these resources when the last process in the namespaces exits. Cgroups exist
// outside them, so a cleanup process removes those.
package testbed

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"github.com/warrenmq/warren/test/cluster"
)

// replicas is the number of replicas of a queue group, and the default number of nodes.
const replicas = 3

// ErrUnsupported means that this machine cannot run a testbed.
var ErrUnsupported = errors.New("the chaos testbed cannot run here")

// Supported checks for the kernel features and programs that a testbed needs. It runs the checks in temporary namespaces.
func Supported() error {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		return fmt.Errorf("%w: network namespaces and loop mounts require Linux and root", ErrUnsupported)
	}
	dir, err := os.MkdirTemp("", "warren-chaos-")
	if err != nil {
		return err
	}
	defer os.Remove(dir)
	probe := exec.Command("sh", "-ec", `
		mount -t tmpfs tmpfs "$0"; cd "$0"; mkdir disk; touch net
		command -v fsfreeze mountpoint iptables-restore >/dev/null
		truncate -s 8M image; mkfs.ext4 -q image; mount -o loop image disk
		unshare --net=net true; ip link add name br0 type bridge; ip link add name v0 type veth peer name v1
		nsenter --net=net iptables -A INPUT -p tcp -j REJECT --reject-with tcp-reset`, dir)
	Isolate(probe)
	if out, err := probe.CombinedOutput(); err != nil {
		return fmt.Errorf("%w (it needs iproute2, iptables, e2fsprogs, util-linux, namespaces and loop devices): %v: %s", ErrUnsupported, err, bytes.TrimSpace(out))
	}
	return nil
}

// tryIsolated runs a command in temporary namespaces, to find out whether the machine supports it.
func tryIsolated(argv ...string) error {
	cmd := exec.Command(argv[0], argv[1:]...)
	Isolate(cmd)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// Config describes a testbed.
type Config struct {
	Nodes   int      // 0 means 3
	Binary  string   // the warren program
	Scratch string   // empty directory to use as a tmpfs mount point
	Logs    string   // the directory for the nodes' logs
	Flags   []string // additional flags of every node
	Env     []string // additional environment variables of every node
	// HostNames makes the nodes find each other through two name servers, instead of by IP address. Check CanServeNames first.
	HostNames bool
	// ExtraDiskBytes enlarges each disk, for messages that are kept until the end.
	ExtraDiskBytes int64
	// OnExit is called when a process exits without having been killed.
	OnExit func(Exit)
}

// Testbed is a cluster under test. Its nodes are initially stopped.
type Testbed struct {
	Nodes []*Node

	cfg         Config
	other       *Testbed // see AddCluster
	nameServers []*nameServer
	cleaner     *exec.Cmd
	cleanerPipe io.Closer
}

// New creates the network and the disks.
func New(cfg Config) (*Testbed, error) {
	if err := requireIsolation(); err != nil {
		return nil, err
	}
	// Keep the disk images in memory, so that the host's disk latency does not affect the results.
	if err := run("mount", "-t", "tmpfs", "-o", "mode=0700", "tmpfs", cfg.Scratch); err != nil {
		return nil, err
	}
	// Run a copy of the binary, so that a rebuild cannot change it in the middle of a campaign.
	binary := filepath.Join(cfg.Scratch, "warren")
	if err := errors.Join(run("cp", cfg.Binary, binary), createBridge()); err != nil {
		return nil, err
	}
	if err := os.Mkdir(filepath.Join(cfg.Scratch, "clocks"), 0o700); err != nil {
		return nil, err
	}
	t := &Testbed{cfg: cfg}
	t.cfg.Binary = binary
	if err := t.addNodes(1, cmp.Or(cfg.Nodes, replicas)); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	if cfg.HostNames {
		if err := t.startNameServers(cfg.Scratch); err != nil {
			return nil, errors.Join(err, t.Close())
		}
	}
	if err := t.startCleaner(); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// AddCluster creates a second cluster on the same network, whose nodes have the next numbers. It may be called once. The new cluster
// supports only the faults of single processes, and is closed with t.
func (t *Testbed) AddCluster(nodes int) (*Testbed, error) {
	t.other = &Testbed{cfg: t.cfg}
	t.other.cfg.HostNames = false
	return t.other, t.other.addNodes(len(t.Nodes)+1, nodes)
}

func (t *Testbed) addNodes(firstID, count int) error {
	cfg, seeds := t.cfg, make([]string, count)
	for i := range count {
		id := firstID + i
		base := filepath.Join(cfg.Scratch, nodeName(id))
		n := &Node{
			ID: id, Disk: &Disk{image: base + ".img", dir: base, extraBytes: cfg.ExtraDiskBytes}, netns: base + ".net",
			clocks: cluster.ClockOffsets(filepath.Join(cfg.Scratch, "clocks")),
			binary: cfg.Binary, env: cfg.Env, log: filepath.Join(cfg.Logs, nodeName(id)+".log"), onExit: cfg.OnExit,
			Flags: cfg.Flags, Secret: "secret of the chaos testbed", seeds: seeds, cgroupName: newCgroupName(),
		}
		n.advertise = n.clusterIP().String()
		if cfg.HostNames {
			n.advertise = hostName(id)
		}
		seeds[i] = n.advertise + ":" + GossipPort
		t.Nodes = append(t.Nodes, n)
		if err := errors.Join(n.connect(), n.Disk.Format()); err != nil {
			return err
		}
	}
	return nil
}

// requireIsolation returns an error if this process shares its namespaces with its parent. The testbed must not modify shared namespaces.
func requireIsolation() error {
	for _, kind := range []string{"net", "mnt"} {
		own, err1 := os.Readlink("/proc/self/ns/" + kind)
		parent, err2 := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", os.Getppid(), kind))
		if err := errors.Join(err1, err2); err != nil {
			return fmt.Errorf("compare namespaces: %w", err)
		}
		if own == parent {
			return fmt.Errorf("this process shares its %s namespace with its parent; start it with Isolate", kind)
		}
	}
	return nil
}

// cleanupScript waits for the end of its input. Its arguments are mount points and cgroups. A cgroup is busy until its node has exited.
const cleanupScript = `read -r _
	for d; do mountpoint -q "$d" && fsfreeze -u "$d"; done
	for d; do for _ in $(seq 60); do [ -e "$d/cgroup.procs" ] || break; rmdir "$d" || sleep 1; done; done
	exit 0`

// startCleaner starts a process that thaws the disks and removes the cgroups when this process exits. Without it, a node that is blocked on
// a frozen disk would never exit, not even on SIGKILL.
func (t *Testbed) startCleaner() error {
	cmd := exec.Command("sh", "-c", cleanupScript, "cleaner")
	for _, n := range t.Nodes {
		cmd.Args = append(append(cmd.Args, n.Disk.dir), n.cgroupDirs()...)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	pipe, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start the cleanup process: %w", err)
	}
	t.cleaner, t.cleanerPipe = cmd, pipe
	return nil
}

// Close kills the nodes and unmounts their disks, which releases the loop devices.
func (t *Testbed) Close() (err error) {
	if t.other != nil {
		err = t.other.Close()
	}
	for _, n := range t.Nodes {
		err = errors.Join(err, n.Disk.Thaw(), n.Kill(), n.Disk.unmount())
	}
	for _, s := range t.nameServers {
		err = errors.Join(err, s.close())
	}
	if t.cleaner != nil {
		err = errors.Join(err, t.cleanerPipe.Close(), t.cleaner.Wait())
	}
	return err
}

func run(argv ...string) error { return runWithInput("", argv...) }

func runWithInput(input string, argv ...string) error {
	_, err := output(input, argv...)
	return err
}

func output(input string, argv ...string) (string, error) {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, bytes.TrimSpace(out))
	}
	return string(out), nil
}
