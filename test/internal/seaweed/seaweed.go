// Package seaweed runs SeaweedFS on loopback, as a real S3-compatible store for tests and proofs.
package seaweed

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/warrenmq/warren/internal/objectstore/s3"
	"github.com/warrenmq/warren/test/internal/child"
	"github.com/warrenmq/warren/test/ports"
)

// The bucket and the keys of every Server.
const (
	Bucket          = "warren"
	AccessKeyID     = "SEAWEEDTESTACCESSKEY"
	SecretAccessKey = "seaweed-test-secret-access-key"
)

const startTimeout = 3 * time.Minute

// ErrNotInstalled means that SeaweedFS is missing and cannot be installed.
var ErrNotInstalled = errors.New("needs SeaweedFS: set WARREN_WEED to the weed program, or install micromamba to get it from conda-forge")

// Options configures a Server.
type Options struct {
	// Volumes and VolumeMiB limit the capacity. The default is 64 volumes of 1 GiB, which take disk space only when they are used.
	Volumes, VolumeMiB int
}

// Server is a SeaweedFS process. Its methods are not safe for concurrent use.
type Server struct {
	Endpoint string // http://127.0.0.1:port

	dir     string
	command []string
	sockets []string    // files that SeaweedFS always creates in /tmp
	process *os.Process // nil while stopped
	exited  chan struct{}
}

// ForTest starts a server that ends with the test. It skips the test if SeaweedFS cannot be installed.
func ForTest(t testing.TB, options Options) *Server {
	t.Helper()
	s, err := Start(t.Context(), t.TempDir(), options)
	if errors.Is(err, ErrNotInstalled) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// Start starts a server with its data and its log in dir, and returns once Bucket accepts objects. The caller must call Stop.
func Start(ctx context.Context, dir string, options Options) (*Server, error) {
	weed, err := Program(ctx)
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	identities := fmt.Sprintf(`{"identities": [{"name": "warren", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin", "Read", "Write", "List"]}]}`,
		AccessKeyID, SecretAccessKey)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600)); err != nil {
		return nil, err
	}
	s := &Server{dir: dir, command: []string{
		weed, "-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=" + strconv.Itoa(cmp.Or(options.VolumeMiB, 1024)),
		"-volume.max=" + strconv.Itoa(cmp.Or(options.Volumes, 64)), "-volume.minFreeSpace=0",
		"-filer.localSocket=filer.sock", // relative, because the path of a socket must be short
		"-s3", "-s3.config=s3.json", "-s3.ip.bind=127.0.0.1", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0", "-s3.iam=false",
	}}
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc", "s3.port"} {
		address, err := ports.Address()
		if err != nil {
			return nil, err
		}
		_, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		s.command, s.Endpoint = append(s.command, "-"+flag+"="+port), "http://"+address
		if service, ok := strings.CutSuffix(flag, ".port.grpc"); ok {
			s.sockets = append(s.sockets, "/tmp/seaweedfs-"+service+"-grpc-"+port+".sock")
		}
	}
	if err := s.Restart(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// Program returns the path of weed, and installs it if necessary.
func Program(ctx context.Context) (string, error) {
	if path := os.Getenv("WARREN_WEED"); path != "" {
		return filepath.Abs(path)
	}
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/warrenmq/warren").Output()
	if err != nil {
		return "", fmt.Errorf("cannot find the repository; run this in it, or set WARREN_WEED: %w", err)
	}
	root := strings.TrimSpace(string(out))
	prefix := filepath.Join(root, "bin", "seaweedfs")
	if _, err := exec.LookPath("micromamba"); err != nil {
		if _, err := os.Stat(filepath.Join(prefix, ".made")); err != nil {
			return "", ErrNotInstalled
		}
		return filepath.Join(prefix, "bin", "weed"), nil
	}
	lock, err := os.Open(filepath.Join(root, "Makefile")) // test packages run in parallel
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}
	if out, err := exec.CommandContext(ctx, "make", "-s", "-C", root, "BIN="+filepath.Dir(prefix), "seaweedfs").CombinedOutput(); err != nil {
		return "", fmt.Errorf("make seaweedfs: %w\n%s", err, out)
	}
	return filepath.Join(prefix, "bin", "weed"), nil
}

// URL returns the value of object_store for a prefix.
func (s *Server) URL(prefix string) string {
	return s3.Location{Bucket: Bucket, Prefix: prefix}.String()
}

// Env returns the environment variables that give a process the credentials.
func (s *Server) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + SecretAccessKey, "AWS_SESSION_TOKEN=", "AWS_REGION=us-east-1"}
}

// Config returns the configuration of a client for a prefix, with the credentials.
func (s *Server) Config(prefix string) s3.Config {
	return s3.Config{URL: s.URL(prefix), Endpoint: s.Endpoint, AccessKeyID: AccessKeyID, SecretAccessKey: SecretAccessKey}
}

// Stop kills the process, even if it is paused. The data stays.
func (s *Server) Stop() {
	if s.process != nil {
		_ = s.process.Kill() // fails only if the process has exited
		<-s.exited
		s.process = nil
		for _, path := range s.sockets {
			_ = os.Remove(path) // may not exist, and a leftover does no harm
		}
	}
}

// Pause freezes the process, so that requests hang until Resume.
func (s *Server) Pause() error { return s.signal(syscall.SIGSTOP) }

// Resume ends a pause.
func (s *Server) Resume() error { return s.signal(syscall.SIGCONT) }

func (s *Server) signal(signal syscall.Signal) error {
	if s.process == nil {
		return errors.New("SeaweedFS is stopped")
	}
	return s.process.Signal(signal)
}

// Restart stops the server if it runs, and starts it with the same data and ports.
func (s *Server) Restart(ctx context.Context) error {
	s.Stop()
	logPath := filepath.Join(s.dir, "weed.log")
	log, err := os.OpenFile(logPath, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(s.command[0], s.command[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.dir, log, log
	// The user's AWS variables, proxies and configuration files must not reach it. By default, a bucket takes seven volumes at once.
	cmd.Env = []string{"HOME=" + s.dir, "TMPDIR=" + s.dir, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1"}
	cmd.SysProcAttr = child.KillWithParent(&syscall.SysProcAttr{})
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start SeaweedFS: %w", err)
	}
	exited := make(chan struct{})
	s.process, s.exited = cmd.Process, exited
	go func() {
		_ = cmd.Wait() // it only ends by a signal or a failure, which the log explains
		close(exited)
	}()
	if err := s.awaitBucket(ctx); err != nil {
		s.Stop()
		text, readErr := os.ReadFile(logPath)
		return errors.Join(fmt.Errorf("start SeaweedFS: %w; its log ends with:\n%s", err, text[max(0, len(text)-4096):]), readErr)
	}
	return nil
}

func (s *Server) awaitBucket(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	admin, err := minio.New(strings.TrimPrefix(s.Endpoint, "http://"), &minio.Options{
		Creds: credentials.NewStaticV4(AccessKeyID, SecretAccessKey, ""), Region: "us-east-1", MaxRetries: 1,
	})
	if err != nil {
		return err
	}
	store, err := s3.Open(s.Config(""))
	if err != nil {
		return err
	}
	defer store.CloseIdleConnections()
	content := make([]byte, 4096)
	for {
		var exists bool
		if exists, err = admin.BucketExists(ctx, Bucket); err == nil && !exists {
			err = admin.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{})
		}
		for range 2 { // once it has a volume, SeaweedFS delays writes until 15 seconds after its start
			if err == nil {
				err = store.Put(ctx, "ready", bytes.NewReader(content), int64(len(content)), md5.Sum(content))
			}
		}
		if err == nil {
			return store.Delete(ctx, "ready")
		}
		select {
		case <-s.exited:
			return errors.New("the process has exited")
		case <-ctx.Done():
			return err
		case <-time.After(100 * time.Millisecond):
		}
	}
}
