package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// The images' default data directories, relative to the root of a test.
const (
	bareImage  = "warren"
	shellImage = "rabbitmq/mnesia/warren"
)

// host is a machine or a container. In every field, ROOT stands for a temporary directory with the listed files.
type host struct {
	image                  string // the image's default data directory; "" outside a container
	files, mounts          string // space-separated paths below ROOT
	conf, variables, flags string
	cookie                 string
	offline                bool
}

func (h host) load(t *testing.T) (s *Settings, root string, err error) {
	t.Helper()
	root = t.TempDir()
	expand := func(text string) string { return strings.ReplaceAll(text, "ROOT", root) }
	for file := range strings.FieldsSeq(h.files) {
		file = filepath.Join(root, file)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m := with(expand(h.conf))
	m.environment = make(map[string]string)
	for pair := range strings.FieldsSeq(expand(h.variables)) {
		name, value, _ := strings.Cut(pair, "=")
		m.environment[name] = value
	}
	if h.image != "" {
		m.files[imageDefaults] = "default_data = " + filepath.Join(root, h.image)
	}
	for mount := range strings.FieldsSeq(h.mounts) {
		m.files["/proc/self/mountinfo"] += "36 35 98:0 /volume " + filepath.Join(root, mount) + " rw - ext4 /dev/root rw\n"
	}
	if h.cookie != "" {
		m.files[root+"/rabbitmq/.erlang.cookie"] = h.cookie
	}
	s = New()
	s.hasNetwork = func() bool { return !h.offline }
	s.data.warrenHome, s.data.rabbitmqHome = root+"/warren", root+"/rabbitmq"
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.Flags(flags)
	if err := flags.Parse(strings.Fields("--name rabbit@n " + expand(h.flags))); err != nil {
		t.Fatal(err)
	}
	return s, root, s.Load(m.sources())
}

// mentions reports whether text contains want. An empty want matches only an empty text.
func mentions(text, want string) bool {
	return strings.Contains(text, want) && (want != "" || text == "")
}

func TestChoiceOfTheDataDirectory(t *testing.T) {
	const (
		old, foreign    = "warren/node.json", "rabbitmq/mnesia/rabbit@old/msg_stores/vhosts/x"
		key, base, dir  = "data = ROOT/own", "RABBITMQ_MNESIA_BASE=ROOT/base", "RABBITMQ_MNESIA_DIR=ROOT/own"
		unit            = "WARREN_DEFAULT_DATA=ROOT/warren"
		twice, migrate  = "more than one directory", "warrenctl migrate"
		notApplied, tmp = "is not applied", "lost when the container is removed"
	)
	for name, c := range map[string]struct {
		host
		want, warning, err string
	}{
		"default of the image":        {host: host{image: bareImage}, want: "warren"},
		"default with a shell":        {host: host{image: shellImage, mounts: "rabbitmq rabbitmq/mnesia"}, want: shellImage},
		"shell with the chart's path": {host: host{image: shellImage, mounts: "rabbitmq warren"}, want: "warren"},
		"unused volume":               {host: host{image: bareImage, mounts: "rabbitmq/mnesia warren"}, want: "warren", warning: "is not used"},
		"key":                         {host: host{image: bareImage, conf: key, mounts: "warren own"}, want: "own"},
		"key without a volume":        {host: host{image: bareImage, conf: key, mounts: "warren"}, want: "own", warning: tmp},
		"directory variable":          {host: host{image: bareImage, variables: dir}, want: "own"},
		"base variable":               {host: host{image: shellImage, variables: base}, want: "base/rabbit@n"},
		"restart":                     {host: host{image: bareImage, conf: key, files: "own/node.json warren/lock"}, want: "own"},

		"upgrade with an ignored key":       {host: host{image: bareImage, conf: key, files: old}, want: "warren", warning: "data " + notApplied},
		"upgrade with an ignored base":      {host: host{image: bareImage, variables: base, files: old}, want: "warren", warning: notApplied},
		"upgrade with an ignored directory": {host: host{image: shellImage, variables: dir, files: old}, want: "warren", warning: notApplied},
		"upgrade without node.json":         {host: host{image: bareImage, conf: key, files: "warren/log/1.seg"}, want: "warren", warning: notApplied},
		"upgrade beside RabbitMQ's data":    {host: host{image: bareImage, files: old + " " + foreign}, want: "warren"},
		"upgrade of the systemd unit":       {host: host{variables: unit, conf: key, files: old}, want: "warren", warning: notApplied},
		"upgrade with WARREN_DATA":          {host: host{image: bareImage, variables: "WARREN_DATA=ROOT/own", files: old + " own/node.json"}, want: "own"},
		"change to the image with a shell":  {host: host{image: shellImage, files: old}, want: "warren"},
		"change to the bare image":          {host: host{image: bareImage, files: shellImage + "/node.json"}, want: shellImage},
		"another node outside a container":  {host: host{conf: key, files: old}, want: "own"},
		"RabbitMQ outside a container":      {host: host{variables: unit, files: foreign}, want: "warren"},
		"new directory beside RabbitMQ's":   {host: host{image: shellImage, flags: "--data ROOT/" + shellImage, files: foreign}, want: shellImage},

		"configured and old data":      {host: host{image: bareImage, conf: key, files: old + " own/node.json"}, err: twice},
		"data of both images":          {host: host{image: shellImage, files: old + " " + shellImage + "/node.json"}, err: twice},
		"RabbitMQ's volume":            {host: host{image: shellImage, files: foreign}, err: migrate},
		"RabbitMQ's volume, no shell":  {host: host{image: bareImage, files: foreign}, err: migrate},
		"RabbitMQ's base":              {host: host{variables: base, files: "base/rabbit@old/schema.DAT"}, err: migrate},
		"RabbitMQ's directory":         {host: host{variables: dir, files: "own/quorum/rabbit@old/1.wal"}, err: migrate},
		"RabbitMQ's volume, remounted": {host: host{image: bareImage, files: "warren/mnesia/rabbit@old/rabbit_serial"}, err: migrate},
	} {
		t.Run(name, func(t *testing.T) {
			s, root, err := c.load(t)
			if c.err != "" {
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Errorf("got %v, want an error with %q", err, c.err)
				}
				return
			}
			if err != nil || s.Node.DataDir != filepath.Join(root, c.want) || !mentions(strings.Join(s.Warnings, "\n"), c.warning) {
				t.Errorf("got %s, %q, %v; want %s and the warning %q", s.Node.DataDir, s.Warnings, err, c.want, c.warning)
			}
		})
	}
}

// In earlier releases, an empty WARREN_DATA removed the default of the image or the systemd unit, which left data/<name>.
func TestUpgradeWithAnEmptyDataVariable(t *testing.T) {
	_, workDir, _ := host{files: "data/rabbit@n/node.json"}.load(t)
	t.Chdir(workDir)
	for variables, found := range map[string]bool{"WARREN_DATA=": true, "": false} {
		s, _, err := host{image: bareImage, variables: variables}.load(t)
		if err != nil || (s.Node.DataDir == "data/rabbit@n") != found {
			t.Errorf("with %q: got %s, %v", variables, s.Node.DataDir, err)
		}
	}
}

func TestOneVolumeAtTwoPathsIsNotAmbiguous(t *testing.T) {
	_, root, _ := host{files: "warren/node.json"}.load(t)
	if err := os.Symlink("warren", root+"/own"); err != nil {
		t.Fatal(err)
	}
	l := dataLocator{fallback: root + "/warren"}
	if dir, err := l.choose(root + "/own"); err != nil || dir != root+"/own" {
		t.Errorf("got %s, %v", dir, err)
	}
}

func TestToolsFollowTheFlagsOfTheContainersServer(t *testing.T) {
	for command, want := range map[string]string{
		"/usr/local/bin/warren server --data /flag":                     "/flag",
		"/sbin/docker-init -- rabbitmq-server --config /other.conf":     "/file",
		"/sbin/docker-init -- docker-entrypoint.sh --data /flag":        "/flag",
		"/sbin/docker-init -- docker-entrypoint.sh server --data /flag": "/flag",
		"sleep --data /flag": "/default",
	} {
		m := machine{files: map[string]string{
			imageDefaults: "default_data = /default", "/other.conf": "data = /file", "/proc/1/cmdline": strings.ReplaceAll(command+" ", " ", "\x00"),
		}}
		if got := OfLocalServer(m.sources()).Node.DataDir; got != want {
			t.Errorf("%s: got %s, want %s", command, got, want)
		}
	}
}

func TestWarningOfDataUnderAnotherNodeName(t *testing.T) {
	const base, other = "RABBITMQ_MNESIA_BASE=ROOT/base", "base/rabbit@h1/node.json"
	for name, c := range map[string]struct {
		host
		warning string
	}{
		"changed name":           {host{variables: base, files: other}, "/base/rabbit@h1"},
		"changed name, in image": {host{image: shellImage, variables: base, files: other}, "WARREN_NAME"},
		"own data too":           {host{variables: base, files: other + " base/rabbit@n/node.json"}, ""},
		"no data":                {host{variables: base, files: "base/rabbit@h1/lock base/notes"}, ""},
		"explicit directory":     {host{variables: base, flags: "--data ROOT/base/rabbit@n", files: other}, ""},
	} {
		s, _, err := c.load(t)
		if err != nil || !mentions(strings.Join(s.Warnings, "\n"), c.warning) {
			t.Errorf("%s: got %q, %v; want the warning %q", name, s.Warnings, err, c.warning)
		}
	}
	_, workDir, _ := host{files: "data/h1/node.json"}.load(t)
	t.Chdir(workDir)
	if s, _, err := (host{}).load(t); err != nil || !mentions(strings.Join(s.Warnings, "\n"), "data/h1") {
		t.Errorf("default directory: got %q, %v", s.Warnings, err)
	}
}

func TestSourceOfTheDataDirectory(t *testing.T) {
	for files, want := range map[string]string{"": "RABBITMQ_MNESIA_BASE", "warren/node.json": "default"} {
		s, _, err := host{image: bareImage, variables: "RABBITMQ_MNESIA_BASE=ROOT/base", files: files}.load(t)
		if got := s.row("data").source; err != nil || got != want {
			t.Errorf("with the files %q: got %s, %v; want %s", files, got, err, want)
		}
	}
}
