package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/warrenmq/warren/internal/controlnet"
)

// socketPathMax is the maximum length of a Unix socket path on macOS. Linux allows 107 bytes.
const socketPathMax = 103

// Listen creates the control socket in a data directory. Closing the listener removes the socket.
func Listen(dir string) (net.Listener, error) {
	path := filepath.Join(dir, Socket)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	address, release, err := socketAddress(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: address, Net: "unix"})
	if err != nil {
		return nil, err
	}
	ln.SetUnlinkOnClose(false) // the bound address may be a temporary alias, so Close removes the socket by its real path instead
	l := &listener{Listener: ln, remove: sync.OnceValue(func() error { return os.Remove(path) })}
	if err := os.Chmod(path, 0o600); err != nil { // allow only the owner, because the socket grants full access without a password
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

type listener struct {
	net.Listener
	remove func() error
}

func (l *listener) Close() error { return errors.Join(l.remove(), l.Listener.Close()) }

func dial(ctx context.Context, dir string) (net.Conn, error) {
	if simulated := controlnet.From(ctx); simulated != nil {
		return simulated.Dial(ctx, dir)
	}
	address, release, err := socketAddress(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	return (&net.Dialer{}).DialContext(ctx, "unix", address)
}

// socketAddress returns a path to the control socket in dir. The path is short enough for a Unix socket address, and stays valid until
// release is called.
func socketAddress(dir string) (address string, release func(), err error) {
	address = filepath.Join(dir, Socket)
	if strings.HasPrefix(address, "@") { // on Linux, a leading @ means an abstract socket, which has no file permissions
		address = "./" + address
	}
	if len(address) <= socketPathMax {
		return address, func() {}, nil
	}
	f, err := os.Open(dir)
	if err != nil {
		return "", nil, err
	}
	alias := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	if _, err := os.Stat(alias); err == nil {
		return filepath.Join(alias, Socket), func() { f.Close() }, nil
	}
	f.Close()
	return linkedAddress(dir)
}

// linkedAddress returns a short path to the control socket, using a symbolic link in a private temporary directory.
func linkedAddress(dir string) (address string, release func(), err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return "", nil, err
	}
	temp, err := os.MkdirTemp("/tmp", "warren") // use /tmp, because $TMPDIR may itself be too long for a socket address
	if err != nil {
		return "", nil, fmt.Errorf("path %s is too long for a Unix socket, and creating a shorter link in /tmp failed: %w", dir, err)
	}
	link := filepath.Join(temp, "data")
	if err := os.Symlink(dir, link); err != nil {
		return "", nil, errors.Join(err, os.Remove(temp))
	}
	return filepath.Join(link, Socket), func() { os.RemoveAll(temp) }, nil
}
