package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
)

// dataLocator chooses the data directory. A node that starts empty looks healthy, so the locator prefers existing data to the settings,
// and fails if the right directory is unclear. It only reads the file system.
type dataLocator struct {
	// Where containers mount their volumes. Tests replace these paths.
	warrenHome, rabbitmqHome string

	inImage  bool     // the process runs in one of Warren's container images
	mounts   []string // the mount points; empty if they are unknown
	fallback string   // default_data; only the images and the systemd unit set it
	parent   string   // RABBITMQ_MNESIA_BASE

	setting string // the variable, key or flag that set the data directory, or ""
	pinned  bool   // set by --data or WARREN_DATA, which every release has obeyed
	named   bool   // the directory is named after the node
	earlier string // data/<name> if --data or WARREN_DATA is empty, because earlier releases then used that directory
}

// locateData sets the data directory. On error, it is the directory that the settings ask for.
func (s *Settings) locateData(from conf.Sources) error {
	l, row := &s.data, s.row("data")
	l.mounts = mountPoints(from)
	wanted := s.Node.DataDir
	switch {
	case wanted != "":
		l.setting, l.pinned = row.setAs, row.setAs == "--data" || row.setAs == variableOf("data")
	case l.parent != "":
		l.setting, l.named, wanted = "RABBITMQ_MNESIA_BASE", true, filepath.Join(l.parent, s.Node.Name)
	case l.inImage && slices.Contains(l.mounts, l.warrenHome): // also in the image with a shell, so that the chart and the Compose file can use it
		wanted = l.warrenHome
	default:
		l.named, wanted = l.fallback == "", cmp.Or(l.fallback, filepath.Join("data", s.Node.Name))
	}
	if l.setting == "" && (row.setAs == "--data" || row.setAs == variableOf("data")) {
		l.earlier = filepath.Join("data", s.Node.Name)
	}
	dir, err := l.choose(wanted)
	if dir != wanted && l.setting != "" {
		s.warnOfKeptData(dir)
	}
	if dir != s.Node.DataDir {
		setAs := ""
		if dir == wanted {
			setAs = l.setting
		}
		err = errors.Join(err, row.set(dir, cmp.Or(setAs, "default"), setAs))
	}
	return err
}

func (s *Settings) warnOfKeptData(dir string) {
	s.warn("%s is not applied, because this node's data is in %s; to use the configured directory, stop the node and move the data there", s.data.setting, dir)
}

func ambiguousData(dirs ...string) error {
	return fmt.Errorf("found Warren's data in more than one directory: %s; nothing was changed. "+
		"Set WARREN_DATA to the directory that this node must use, or move the other data away", strings.Join(dirs, " and "))
}

// choose returns the only candidate directory that has Warren's data. For a new node, and on error, it returns wanted.
func (l *dataLocator) choose(wanted string) (string, error) {
	var found []string
	var unreadable error
	for _, dir := range l.candidates(wanted) {
		has, err := hasWarrenData(dir)
		if has && !slices.ContainsFunc(found, func(other string) bool { return sameDir(dir, other) }) {
			found = append(found, dir)
		}
		if err != nil && dir != wanted { // Check reports a problem with the wanted directory
			unreadable = err
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return wanted, ambiguousData(found...)
	case unreadable != nil:
		return wanted, fmt.Errorf("cannot check whether this node already has data: %w; correct the permissions, or set WARREN_DATA", unreadable)
	}
	if dir := l.findRabbitMQData(wanted); dir != "" {
		return wanted, fmt.Errorf("%s contains RabbitMQ's data, which Warren cannot read; nothing was changed. Start RabbitMQ on it again, "+
			"run Warren with an empty volume or directory (WARREN_DATA), and move the definitions and messages with warrenctl migrate", dir)
	}
	return wanted, nil
}

// candidates lists the directories that can have this node's data. The images and the systemd unit of earlier releases used their default
// directory regardless of the key data and of RabbitMQ's variables.
func (l *dataLocator) candidates(wanted string) []string {
	if l.pinned || l.fallback == "" {
		return []string{wanted}
	}
	dirs := []string{wanted, l.fallback}
	if l.inImage {
		dirs = append(dirs, l.warrenHome, filepath.Join(l.rabbitmqHome, "mnesia", "warren"))
	}
	if l.earlier != "" {
		dirs = append(dirs, l.earlier)
	}
	return dirs
}

// hasWarrenData reports whether a node has used dir. Data without node.json counts too, so that the node reports the missing file.
func hasWarrenData(dir string) (bool, error) {
	_, err := os.Lstat(filepath.Join(dir, "node.json"))
	if errors.Is(err, fs.ErrPermission) {
		return false, err
	}
	return err == nil || containsAny(conf.Literal(dir), "meta/raft.db", "log/*.seg"), nil
}

// findRabbitMQData returns a directory of RabbitMQ's data that the operator may expect this node to serve, or "".
func (l *dataLocator) findRabbitMQData(wanted string) string {
	roots := []string{wanted}
	if l.parent != "" && !l.pinned {
		roots = append(roots, l.parent)
	}
	if l.inImage && !l.pinned { // outside a container, RabbitMQ may run on the same machine during a migration
		roots = append(roots, l.rabbitmqHome)
	}
	for _, root := range roots {
		for _, nodeDir := range []string{"", "/*@*", "/mnesia/*"} {
			if containsAny(conf.Literal(root)+nodeDir, rabbitmqFiles...) {
				return root
			}
		}
	}
	return ""
}

// rabbitmqFiles are patterns of files in the data directory of a RabbitMQ node, with Mnesia or Khepri.
var rabbitmqFiles = []string{
	"msg_stores", "quorum/*@*", "coordination/*@*", "schema.DAT", "cluster_nodes.config", "nodes_running_at_shutdown", "rabbit_serial", "node-type.txt",
}

// containsAny reports whether a directory that matches dirPattern has an entry that matches one of the patterns.
func containsAny(dirPattern string, patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		found, _ := filepath.Glob(filepath.Join(dirPattern, pattern)) // fails only for a malformed pattern
		return len(found) > 0
	})
}

// sameDir reports whether two paths name one directory, as they do if a volume is mounted twice.
func sameDir(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// mountPoints lists the mount points of this process. It returns nil on systems other than Linux.
func mountPoints(from conf.Sources) (points []string) {
	table, err := from.Read("/proc/self/mountinfo")
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); len(fields) > 4 {
			points = append(points, strings.ReplaceAll(fields[4], `\040`, " "))
		}
	}
	return points
}

// warnOfChangedName warns if the node would start empty beside data that it may have stored under another name. It is not an error, because
// several nodes on one machine can share the parent directory.
func (s *Settings) warnOfChangedName() {
	has, err := hasWarrenData(s.Node.DataDir)
	if !s.data.named || has || err != nil { // Check reports an unusable directory
		return
	}
	siblings, _ := filepath.Glob(filepath.Join(conf.Literal(filepath.Dir(s.Node.DataDir)), "*")) // fails only for a malformed pattern
	others := slices.DeleteFunc(siblings, func(dir string) bool {
		has, _ := hasWarrenData(dir) // this node cannot have written to a directory that it may not read
		return !has
	})
	if len(others) > 0 {
		s.warn("this node starts empty, but found Warren's data under another node name in %s; if the node's name or host name has changed, "+
			"stop the node and set WARREN_NAME to the name of its old directory, such as %s. Ignore this warning for an additional node",
			strings.Join(others, " and "), filepath.Base(others[0]))
	}
}

// warnOfVolume warns if the data directory may not outlive the container.
func (s *Settings) warnOfVolume() {
	l := &s.data
	dir, err := filepath.Abs(s.Node.DataDir)
	if err != nil { // Check reports an unusable directory
		return
	}
	holdsData := func(mount string) bool { return mount != "/" && strings.HasPrefix(dir+"/", mount+"/") }
	usual := []string{filepath.Join(l.rabbitmqHome, "mnesia")}
	if !strings.HasPrefix(l.fallback, l.rabbitmqHome+"/") { // the image with a shell always has a volume there
		usual = append(usual, l.rabbitmqHome)
	}
	if holdsData(l.rabbitmqHome) {
		usual = nil
	}
	if !holdsData("/bitnami") {
		usual = append(usual, "/bitnami", "/bitnami/rabbitmq/mnesia")
	}
	for _, mount := range usual {
		if slices.Contains(l.mounts, mount) {
			s.warn("the volume at %s is not used, because the data directory is %s; "+
				"mount a volume there, or the data will be lost when the container is removed", mount, s.Node.DataDir)
			return
		}
	}
	if l.inImage && len(l.mounts) > 0 && !slices.ContainsFunc(l.mounts, holdsData) {
		s.warn("the data directory %s is not on a volume; mount a volume there, or the data will be lost when the container is removed", s.Node.DataDir)
	}
}
