package listener

import (
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSocketOptionsReachTheKernel(t *testing.T) {
	listen := SocketOptions{Backlog: 7, SendBuffer: 20_000, ReceiveBuffer: 30_000}.Wrap(func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) })
	ln, err := listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	withFD(t, ln, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && info.Sacked != 7 { // for a listening socket, Linux reports the backlog in Sacked
			t.Errorf("the backlog is %d", info.Sacked)
		}
		return err
	})
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	served, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer served.Close()
	withFD(t, served, func(fd int) error {
		for option, want := range map[int]int{unix.SO_SNDBUF: 40_000, unix.SO_RCVBUF: 60_000} { // Linux doubles the value for its own bookkeeping
			got, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, option)
			if err != nil || got != want {
				t.Errorf("option %d is %d, %v; want %d", option, got, err, want)
			}
		}
		return nil
	})
}

// withFD calls f with a socket's file descriptor.
func withFD(t *testing.T, socket any, f func(fd int) error) {
	t.Helper()
	raw, err := socket.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var ferr error
	if err := raw.Control(func(fd uintptr) { ferr = f(int(fd)) }); err != nil || ferr != nil {
		t.Fatal(err, ferr)
	}
}
