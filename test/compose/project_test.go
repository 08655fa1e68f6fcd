//go:build long

package compose

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/ports"
)

const (
	composeFile = "deploy/compose/docker-compose.yml"
	dockerfile  = "deploy/docker/Dockerfile"
	// takedown is the timeout for removing containers, volumes and networks.
	takedown = time.Minute
	// pageLimit is the timeout for one request to the management UI.
	pageLimit = 5 * time.Second
)

// nodes are the services that store messages.
var nodes = []string{"node1", "node2", "node3"}

// project is a running Compose project.
type project struct {
	name    string
	sources string   // copy of the source tree to build from
	command []string // docker compose, or docker-compose
	env     []string
	ids     map[string]string // container IDs by node

	amqp, management, stomp, mqtt, stream string // where the balancer listens
}

// up builds the image and runs `docker compose up` in a clean copy of the source tree. The project gets a unique name and unique ports. up
// returns when clients can connect. The project is removed when the test ends. The options can change its command and its environment.
func up(ctx context.Context, t *testing.T, options ...func(*project)) *project {
	t.Helper()
	p := &project{name: fmt.Sprintf("warren-test-%d", os.Getpid()), command: composeCommand(ctx), ids: make(map[string]string)}
	free, err := ports.Addresses(5)
	if err != nil {
		t.Fatal(err)
	}
	p.amqp, p.management, p.stomp, p.mqtt, p.stream = free[0], free[1], free[2], free[3], free[4]
	streamHost, streamPort, _ := strings.Cut(p.stream, ":")
	p.env = append(os.Environ(), "WARREN_IMAGE="+p.name, "WARREN_AMQP_PORT="+p.amqp, "WARREN_MANAGEMENT_PORT="+p.management,
		"WARREN_STOMP_PORT="+p.stomp, "WARREN_MQTT_PORT="+p.mqtt, "WARREN_STREAM_BIND="+streamHost+":", "WARREN_STREAM_HOST="+streamHost, "WARREN_STREAM_PORT="+streamPort)
	p.env = append(p.env, "PGO=off") // the builder image has only packages that were compiled without a profile
	for _, option := range options {
		option(p)
	}
	p.clone(ctx, t)
	t.Cleanup(func() { p.down(t) })
	p.must(ctx, t, p.compose("up", "-d")...)
	for _, node := range nodes {
		p.ids[node] = p.must(ctx, t, p.compose("ps", "-q", node)...)
	}
	return p
}

func composeCommand(ctx context.Context) []string {
	if exec.CommandContext(ctx, "docker", "compose", "version").Run() == nil {
		return []string{"docker", "compose"}
	}
	return []string{"docker-compose"}
}

// clone copies the source tree for the image build. If the Dockerfile's Go builder image is missing, clone pulls or builds it.
func (p *project) clone(ctx context.Context, t *testing.T) {
	t.Helper()
	p.sources = t.TempDir()
	if err := cluster.CopySources(p.sources); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(p.sources, dockerfile))
	if err != nil {
		t.Fatal(err)
	}
	from := regexp.MustCompile(`(?m)^FROM (\S+) AS source$`).FindSubmatch(text)
	if from == nil {
		t.Fatalf("%s names no compiler", dockerfile)
	}
	compiler := string(from[1])
	if _, err := p.run(ctx, "docker", "image", "inspect", compiler); err == nil {
		return
	}
	p.must(ctx, t, "./compiler", compiler)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), takedown)
		defer cancel()
		p.must(ctx, t, "docker", "rmi", "--force", compiler)
	})
}

func (p *project) down(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), takedown)
	defer cancel()
	if t.Failed() {
		logs, err := p.run(ctx, p.compose("logs", "--no-color", "--tail", "30")...)
		t.Log(logs, err)
	}
	p.must(ctx, t, p.compose("down", "--volumes", "--timeout", "10")...)
	p.must(ctx, t, "docker", "rmi", "--force", p.name)
}

func (p *project) compose(args ...string) []string {
	return slices.Concat(p.command, []string{"-p", p.name, "-f", filepath.Join(p.sources, composeFile)}, args)
}

func (p *project) run(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = p.env
	return output(cmd)
}

func (p *project) must(ctx context.Context, t *testing.T, args ...string) string {
	t.Helper()
	out, err := p.run(ctx, args...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// manages polls until the management UI responds through the load balancer. At first, the balancer may still route to a dead node.
func (p *project) manages(ctx context.Context, t *testing.T) {
	t.Helper()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.management+"/", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	freshClient := http.Client{Timeout: pageLimit, Transport: &http.Transport{DisableKeepAlives: true}} // disable keep-alives, so that the load balancer can send each attempt to another node
	again := time.NewTicker(100 * time.Millisecond)
	defer again.Stop()
	for {
		answer, err := freshClient.Do(request)
		if err == nil {
			answer.Body.Close()
			if answer.StatusCode == http.StatusOK {
				return
			}
			err = errors.New(answer.Status)
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			t.Fatalf("the management page: %v", err)
		}
	}
}

// whole waits until the rejoining node is ready and every node reports all others as running.
func (p *project) whole(ctx context.Context, t *testing.T, back string) {
	t.Helper()
	p.must(ctx, t, "docker", "exec", p.ids[back], "rabbitmqctl", "-q", "await_startup", "-t", "60")
	for _, node := range nodes {
		p.must(ctx, t, "docker", "exec", p.ids[node], "rabbitmq-upgrade", "-q", "await_online_quorum_plus_one", "-t", "60")
	}
}
