//go:build long

package release

import (
	"context"
	"debug/elf"
	"debug/macho"
	"debug/pe"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// emulators maps each architecture to Debian's emulator for it.
var emulators = map[string]string{"amd64": "qemu-x86_64", "arm64": "qemu-aarch64"}

func TestOtherPlatforms(t *testing.T) {
	// Test only one macOS target, because each takes a minute to compile.
	others := slices.DeleteFunc([]string{"linux/amd64", "linux/arm64", "darwin/arm64", "windows/amd64"}, func(p string) bool { return p == "linux/"+runtime.GOARCH })
	root, folder := sources(t), t.TempDir()
	release(t, root, folder, customVersion, nil, others...)
	if t.Failed() {
		return
	}
	made := filepath.Join(folder, "bin/release", customVersion)
	for _, platform := range others {
		t.Run(platform, func(t *testing.T) {
			system, processor, _ := strings.Cut(platform, "/")
			if system == "windows" {
				forWindows(t, filepath.Join(unpacked(t, made, platform), "warrenctl.exe"))
				return
			}
			program := filepath.Join(unpacked(t, made, platform), "warren")
			// Also check that the package tests compile for this platform.
			command(t, root, "env", "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+processor, "go", "vet", "-trimpath", "./cmd/...")
			if system == "darwin" {
				forMac(t, program)
				return
			}
			forLinux(t, program, processor)
			if got := command(t, ".", runnable(t, program, processor), "version"); got != customVersion+"\n" {
				t.Errorf("the version is %q, want %s", got, customVersion)
			}
			debian(t, debianPackage(made, processor), processor)
			t.Run("joins a cluster", func(t *testing.T) { joins(t, runnable(t, program, processor)) })
		})
	}
}

func forLinux(t *testing.T, program, processor string) {
	t.Helper()
	f, err := elf.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if want := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}[processor]; f.Machine != want {
		t.Errorf("it is for %v, want %v", f.Machine, want)
	}
	if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		t.Error("the binary is dynamically linked")
	}
}

// forMac inspects a macOS binary, which cannot run on Linux.
func forMac(t *testing.T, program string) {
	t.Helper()
	f, err := macho.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if f.Type != macho.TypeExec || f.Cpu != macho.CpuArm64 {
		t.Errorf("it is a %v for %v", f.Type, f.Cpu)
	}
	const codeSignature = 0x1d // LC_CODE_SIGNATURE: macOS kills unsigned arm64 binaries
	if !slices.ContainsFunc(f.Loads, func(l macho.Load) bool { return f.ByteOrder.Uint32(l.Raw()) == codeSignature }) {
		t.Error("it is not signed")
	}
}

func forWindows(t *testing.T, program string) {
	t.Helper()
	f, err := pe.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if f.Machine != pe.IMAGE_FILE_MACHINE_AMD64 {
		t.Errorf("machine type is %#x, want amd64", f.Machine)
	}
}

// runnable returns an executable that runs program, through an emulator if needed.
func runnable(t *testing.T, program, processor string) string {
	t.Helper()
	if processor == runtime.GOARCH {
		return program
	}
	emulator, err := exec.LookPath(emulators[processor])
	if err != nil {
		t.Fatal("`make deps` has not been run: ", err)
	}
	script := filepath.Join(t.TempDir(), filepath.Base(program))
	if err := os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nexec %s '%s' \"$@\"\n", emulator, program), 0o755); err != nil {
		t.Fatal(err)
	}
	return script
}

// joins runs program as one node of a three-node cluster. That node must lead a queue and reach the same state as the other nodes.
func joins(t *testing.T, program string) {
	if _, err := cluster.Binary(); err != nil { // build before the timeout starts
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // takes seconds on an idle machine
	defer cancel()
	w := cluster.NewForTest(t, cluster.Options{})
	other := w.Nodes[2]
	other.Become(program)
	begin := time.Now()
	if err := w.Start(ctx); err != nil {
		t.Fatal(err)
	}
	if err := w.AwaitWhole(ctx); err != nil {
		t.Fatal(err)
	}
	t.Logf("all nodes joined after %.1f s", time.Since(begin).Seconds())
	const queue, messages = "orders", 100
	at := channel(t, other)
	if _, err := at.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	for i := range messages {
		c, err := at.PublishWithDeferredConfirmWithContext(ctx, "", queue, false, false, amqp.Publishing{Body: fmt.Append(nil, i)})
		if err != nil {
			t.Fatal(err)
		}
		if taken, err := c.WaitContext(ctx); !taken || err != nil {
			t.Fatalf("message %d: %v, %v", i, taken, err)
		}
	}
	from := channel(t, w.Nodes[0])
	for i := range messages / 2 {
		m, there, err := from.Get(queue, true)
		if err != nil || !there || string(m.Body) != fmt.Sprint(i) {
			t.Fatalf("message %d is %q, %v, %v", i, m.Body, there, err)
		}
	}
	if err := w.Await(ctx, func([]cluster.Status) string { return differ(ctx, w) }); err != nil {
		t.Error(err)
	}
	t.Logf("done after %.1f s", time.Since(begin).Seconds())
}

func channel(t *testing.T, n *cluster.Node) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

// differ describes the replicas whose state differs from the first node's.
func differ(ctx context.Context, w *cluster.Warren) string {
	var first []cluster.Digest
	for i, n := range w.Nodes {
		d, err := n.Digests(ctx)
		if err != nil {
			return err.Error()
		}
		if i == 0 {
			first = d
		} else if !slices.Equal(d, first) {
			return fmt.Sprintf("%s has %+v, %s %+v", w.Nodes[0].Name, first, n.Name, d)
		}
	}
	return ""
}
