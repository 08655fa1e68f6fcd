package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/test/ports"
)

// RabbitMQTools is the directory of Debian's RabbitMQ programs. Using it bypasses Debian's wrappers, which change the user and the working
// directory.
const RabbitMQTools = "/usr/lib/rabbitmq/bin"

// ErrNotInstalled is returned when RabbitMQ is not installed on this machine.
var ErrNotInstalled = errors.New("RabbitMQ is not installed")

// RunRabbitMQ starts an isolated RabbitMQ cluster with its own ports, epmd, cookie and directories.
func RunRabbitMQ(ctx context.Context, size int) (*Set, error) {
	return RunRabbitMQWith(ctx, RabbitMQOptions{Size: size})
}

// RabbitMQOptions customizes a RabbitMQ cluster.
type RabbitMQOptions struct {
	Size    int
	Plugins []string // include rabbitmq_management to give the nodes an HTTP address
	Config  string   // more lines of rabbitmq.conf
	Terms   string   // advanced.config, for settings that rabbitmq.conf cannot express
	Prefix  string   // root of a conda-forge installation, including Erlang; "" selects Debian's package
	// Discover forms the cluster through peer discovery at boot. This is faster than joining the nodes afterward.
	Discover bool
}

// programs returns the directory of rabbitmq-server and rabbitmqctl.
func (o *RabbitMQOptions) programs() string {
	if o.Prefix == "" {
		return RabbitMQTools
	}
	return filepath.Join(o.Prefix, "lib", "rabbitmq", "sbin")
}

// RunRabbitMQWith is RunRabbitMQ with options.
func RunRabbitMQWith(ctx context.Context, o RabbitMQOptions) (*Set, error) {
	for _, f := range []string{"rabbitmq-server", "rabbitmqctl"} {
		if !exists(filepath.Join(o.programs(), f)) {
			return nil, fmt.Errorf("%w: no %s in %s", ErrNotInstalled, f, o.programs())
		}
	}
	return runSet("rabbitmq", func(s *Set) error { return s.startRabbitMQ(ctx, o) })
}

func (s *Set) startRabbitMQ(ctx context.Context, o RabbitMQOptions) error {
	size := o.Size
	addrs, err := ports.Addresses(3*size + 1)
	if err != nil {
		return err
	}
	mapper := port(addrs[3*size])
	if err := s.startPortMapper(o.Prefix, mapper); err != nil {
		return err
	}
	home := filepath.Join(s.Dir, "home")
	if err := os.MkdirAll(home, 0o755); err != nil {
		return fmt.Errorf("home of RabbitMQ: %w", err)
	}
	if err := os.WriteFile(filepath.Join(home, ".erlang.cookie"), []byte("WARRENSNEIGHBOUR"), 0o400); err != nil {
		return fmt.Errorf("cookie of RabbitMQ: %w", err)
	}
	for i := range size {
		n, err := s.rabbitNode(i, o, addrs[i], addrs[size+i], port(addrs[2*size+i]), mapper)
		if err != nil {
			return err
		}
		s.Nodes = append(s.Nodes, n)
	}
	if err := s.Start(ctx); err != nil {
		return err
	}
	if o.Discover {
		return nil
	}
	return s.joinRabbitMQ(ctx)
}

// startPortMapper runs a private epmd, to keep the test's nodes out of the machine's shared epmd.
func (s *Set) startPortMapper(prefix, port string) error {
	program := "epmd"
	if prefix != "" {
		program = filepath.Join(prefix, "bin", program)
	}
	epmd, err := exec.LookPath(program)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotInstalled, err)
	}
	log, err := newLines(filepath.Join(s.Dir, "epmd.log"))
	if err != nil {
		return err
	}
	p, err := spawn([]string{epmd, "-port", port, "-address", "127.0.0.1"}, os.Environ(), "", log)
	if err != nil {
		return err
	}
	s.after = append(s.after, p.kill, log.close)
	return nil
}

func (s *Set) rabbitNode(i int, o RabbitMQOptions, amqp, management, dist, mapper string) (*Node, error) {
	name := fmt.Sprintf("r%d", i+1)
	dir := filepath.Join(s.Dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("data folder of %s: %w", name, err)
	}
	log, err := newLines(dir + ".log")
	if err != nil {
		return nil, err
	}
	conf := filepath.Join(dir, "rabbitmq.conf")
	text := "listeners.tcp.default = " + amqp + "\nlog.console = true\nlog.console.level = warning\nlog.file = false\n"
	http := ""
	if slices.Contains(o.Plugins, "rabbitmq_management") {
		http = management
		text += "management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = " + port(management) + "\n"
	}
	if o.Discover {
		text += "cluster_formation.peer_discovery_backend = classic_config\n"
		for peer := 1; peer <= o.Size; peer++ {
			text += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = r%d@localhost\n", peer, peer)
		}
	}
	protocols, listeners, err := rabbitMQProtocols(o.Plugins)
	if err != nil {
		return nil, err
	}
	text += listeners + o.Config
	if err := os.WriteFile(conf, []byte(text), 0o644); err != nil {
		return nil, fmt.Errorf("configuration of %s: %w", name, err)
	}
	plugins := filepath.Join(dir, "enabled_plugins")
	if err := os.WriteFile(plugins, []byte("["+strings.Join(o.Plugins, ",")+"].\n"), 0o644); err != nil {
		return nil, fmt.Errorf("plugins of %s: %w", name, err)
	}
	none := filepath.Join(dir, "none")
	advanced := none
	if o.Terms != "" {
		advanced = filepath.Join(dir, "advanced.config")
		if err := os.WriteFile(advanced, []byte(o.Terms), 0o644); err != nil {
			return nil, fmt.Errorf("advanced configuration of %s: %w", name, err)
		}
	}
	return &Node{
		Name: name, AMQP: amqp, HTTP: http, Protocols: protocols, Dir: dir, Log: log, readyLine: "completed with ",
		argv: []string{filepath.Join(o.programs(), "rabbitmq-server")},
		env: append(os.Environ(),
			"PATH="+strings.Join([]string{o.programs(), filepath.Join(o.Prefix, "bin"), os.Getenv("PATH")}, ":"),
			"HOME="+filepath.Join(s.Dir, "home"), "ERL_EPMD_PORT="+mapper,
			"RABBITMQ_NODENAME="+name+"@localhost", "RABBITMQ_DIST_PORT="+dist,
			"RABBITMQ_MNESIA_BASE="+dir, "RABBITMQ_LOG_BASE="+dir,
			"RABBITMQ_CONFIG_FILE="+conf, "RABBITMQ_CONFIG_FILES="+none, "RABBITMQ_ADVANCED_CONFIG_FILE="+advanced,
			"RABBITMQ_CONF_ENV_FILE="+none, "RABBITMQ_ENABLED_PLUGINS_FILE="+plugins,
			"RABBITMQ_GENERATED_CONFIG_DIR="+dir, "RABBITMQ_PID_FILE="+filepath.Join(dir, "pid")),
	}, nil
}

// RabbitMQCtl runs rabbitmqctl against the named node, with env as the environment.
func RabbitMQCtl(ctx context.Context, node string, env []string, args ...string) error {
	ctl := exec.CommandContext(ctx, "env", append([]string{"rabbitmqctl", "-n", node + "@localhost"}, args...)...) // env(1) looks up rabbitmqctl in the node's PATH
	ctl.Env = env
	if out, err := ctl.CombinedOutput(); err != nil {
		return fmt.Errorf("rabbitmqctl %s at %s: %w\n%s", args[0], node, err, out)
	}
	return nil
}

// joinRabbitMQ joins the nodes into one cluster.
func (s *Set) joinRabbitMQ(ctx context.Context) error {
	for _, n := range s.Nodes[1:] {
		for _, args := range [][]string{{"stop_app"}, {"join_cluster", "r1@localhost"}, {"start_app"}} {
			if err := n.rabbitmqctl(ctx, args...); err != nil {
				return err
			}
		}
	}
	return nil
}

func port(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }
