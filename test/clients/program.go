package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

// python is the system interpreter. Other interpreters on the PATH may not find Debian's packages.
const python = "/usr/bin/python3"

// program is the test script for one client library.
type program struct {
	name string
	argv []string
	has  string // a command that fails when the client is not installed

	source string // directory of a Go client, which is compiled to argv[0]

	blocked  bool     // supports the blocked phase
	recovery []string // progress marks expected in the recovery phase; empty if the script lacks that phase
	returns  bool     // the client recovers only if the killed node restarts
}

// toolbox holds the paths that the scripts need.
type toolbox struct {
	sources string // this package's directory
	node    string // where test/deps installed amqplib
	scratch string // temporary directory for this run
	secure  string // TLS port and CA file of one node on localhost; "" without TLS
}

func newToolbox(scratch string) (*toolbox, error) {
	root, err := cluster.Root()
	if err != nil {
		return nil, err
	}
	return &toolbox{
		sources: filepath.Join(root, "test", "clients"),
		node:    filepath.Join(root, "bin", "test", "node", "node_modules"),
		scratch: scratch,
	}, nil
}

// programs returns all client scripts, slowest first.
func (b *toolbox) programs() []program {
	in := func(interpreter, file string) []string { return []string{interpreter, filepath.Join(b.sources, file)} }
	py := func(file string) []string { return append([]string{python, "-B"}, filepath.Join(b.sources, file)) }
	running := []string{"running"}
	return []program{
		{name: "celery", argv: py("celery_client.py"), has: python + " -c 'import celery'", recovery: running},
		{name: "nestjs", argv: in("node", "node/nestjs.js"), has: "node -e 'require(\"@nestjs/microservices\")'", recovery: running},
		{name: "watermill", argv: []string{filepath.Join(b.scratch, "watermill")}, has: "go version", source: "watermill", recovery: running, returns: true},
		{name: "pika-blocking", argv: py("pika_blocking.py"), has: python + " -c 'import pika'", blocked: true, recovery: running},
		{name: "pika-async", argv: py("pika_async.py"), has: python + " -c 'import pika'", blocked: true, recovery: running},
		{name: "bunny", argv: in("ruby", "bunny.rb"), has: "ruby -e 'require \"bunny\"'", blocked: true, recovery: running},
		{name: "php-amqplib", argv: in("php", "amqplib.php"), has: "php -r 'exit(is_dir(\"/usr/share/php/PhpAmqpLib\") ? 0 : 1);'", blocked: true, recovery: running},
		{name: "py-amqp", argv: py("pyamqp.py"), has: python + " -c 'import amqp'", blocked: true},
		{name: "amqp091-go", argv: []string{filepath.Join(b.scratch, "amqp091")}, has: "go version", source: "amqp091", blocked: true, recovery: running},
		{name: "amqplib-promises", argv: in("node", "node/promises.js"), has: "node -e 'require(\"amqplib\")'", blocked: true,
			recovery: []string{"running", "option running"}, returns: true},
		{name: "amqplib-callbacks", argv: in("node", "node/callbacks.js"), has: "node -e 'require(\"amqplib\")'", blocked: true,
			recovery: running, returns: true},
		{name: "kombu", argv: py("kombu_client.py"), has: python + " -c 'import kombu'", recovery: running},
		{name: "amqp-tools", argv: in("bash", "amqp-tools.sh"), has: "command -v amqp-publish"},
	}
}

// environment returns the scripts' environment variables, which locate the libraries and temporary files.
func (b *toolbox) environment() []string {
	return []string{
		"NODE_PATH=" + b.node, "TMPDIR=" + b.scratch, "WARREN_TLS=" + b.secure,
		"PYTHONPATH=" + b.sources + string(os.PathListSeparator) + filepath.Join(filepath.Dir(b.sources), "compat"),
	}
}

// check verifies that the client is installed. It also compiles a Go client.
func (b *toolbox) check(p program) error {
	cmd := exec.Command("sh", "-c", p.has)
	cmd.Env = append(os.Environ(), b.environment()...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s is not installed, test/deps does it: %w\n%s", p.name, err, out)
	}
	if p.source == "" {
		return nil
	}
	if out, err := exec.Command("go", "build", "-C", filepath.Join(b.sources, p.source), "-o", p.argv[0], ".").CombinedOutput(); err != nil {
		return fmt.Errorf("build the script of %s: %w\n%s", p.name, err, out)
	}
	return nil
}

// command returns the command for one phase of p. The script initially connects to addrs[first].
func (b *toolbox) command(p program, phase string, addrs []string, first int) script.Command {
	argv := append([]string{}, p.argv...)
	argv = append(argv, phase)
	for i := range addrs {
		argv = append(argv, addrs[(first+i)%len(addrs)])
	}
	return script.Command{Argv: argv, Env: b.environment()}
}
