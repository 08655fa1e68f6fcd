package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

const limit = 3 * time.Minute

// started is the document that begins with `make run`.
const started = "../../docs/start/getting-started.md"

// names are what the one program answers to.
var names = []string{"warren", "warrenctl", "rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-queues", "rabbitmq-upgrade"}

func TestCommandsOfTheDocuments(t *testing.T) {
	files, err := filepath.Glob("../../docs/*/*.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d documents, %v", len(files), err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var w *cluster.Warren
	for _, file := range files {
		commands := shell(read(t, file))
		if commands == "" || file == started {
			continue
		}
		if w == nil {
			w = start(ctx, t)
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			commands = strings.ReplaceAll(commands, "localhost:15672", w.Nodes[0].HTTP)
			run(ctx, t, t.TempDir(), programs(t, t.TempDir()), commands, "WARREN_DATA="+w.Nodes[0].Dir, "WARREN_BENCH_URL=amqp://"+w.Nodes[0].AMQP)
		})
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func start(ctx context.Context, t *testing.T) *cluster.Warren {
	t.Helper()
	w, err := cluster.Run(ctx, cluster.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	})
	return w
}

// programs puts the program into a folder under all its names.
func programs(t *testing.T, bin string) string {
	t.Helper()
	binary, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if err := os.Symlink(binary, filepath.Join(bin, name)); err != nil {
			t.Fatal(err)
		}
	}
	return bin
}

// run gives the commands to one shell that ends with the first that fails.
func run(ctx context.Context, t *testing.T, folder, bin, commands string, env ...string) {
	t.Helper()
	sh := exec.CommandContext(ctx, "bash", "-euxo", "pipefail", "-c", commands)
	sh.Dir = folder
	sh.Env = append(append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH")), env...)
	if out, err := sh.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// shell is what a document's blocks of shell commands say.
func shell(document string) string { return blocks(document, "sh") }

// blocks is what a document's blocks in a language say, without those that are shown elsewhere.
func blocks(document, language string) string {
	var text strings.Builder
	for _, b := range Blocks(document) {
		if b.Language == language && b.ShownBy == "" {
			text.WriteString(b.Text)
		}
	}
	return text.String()
}

func TestBlocksOfADocument(t *testing.T) {
	const document = "text\n```sh\none\ntwo\n```\n<!-- shown by: x -->\n```sh\nthree\n```\n```json\n{}\n```\n```sh\nfour\n```\n"
	for language, want := range map[string]string{"sh": "one\ntwo\nfour\n", "json": "{}\n", "python": ""} {
		if got := blocks(document, language); got != want {
			t.Errorf("blocks(%q, %q) = %q, want %q", document, language, got, want)
		}
	}
}
