//go:build linux

package cloud

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	device = "delay0"
	// maxFrame holds the largest IP packet and its offload header.
	maxFrame = 1<<16 + 64
)

// network routes loopback packets through a TUN device. The routing rules apply in this order: exempt ports are delivered (10), all other
// packets that a socket sends go to the device (20), and packets that return from the device are delivered (30).
type network struct {
	line *delayLine
	undo []string // ip commands that restore the routing rules
}

func openNetwork() (*network, error) {
	if !isolated() {
		return nil, errors.New("the cloud profile changes routing rules, so it needs a private network namespace; call Isolate first")
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err := createDevice(fd); err != nil {
		return nil, errors.Join(fmt.Errorf("create the TUN device that delays packets: %w", err), unix.Close(fd))
	}
	buf := make([]byte, maxFrame)
	n := &network{line: startDelayLine(fd, packetDelay, func() (func() error, error) { return receivePacket(fd, buf) })}
	if err := ip("rule add pref 30 table local", "rule add pref 20 iif lo table 100", "rule del pref 0"); err != nil {
		return nil, errors.Join(err, n.line.close())
	}
	n.undo = []string{"rule add pref 0 table local", "rule del pref 20", "rule del pref 30"}
	return n, nil
}

func createDevice(fd int) error {
	request, err := unix.NewIfreq(device)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return err
	}
	// As on loopback, the sender computes no checksums and splits no segments.
	if err := unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4); err != nil {
		return err
	}
	for key, value := range map[string]string{device + "/route_localnet": "1", device + "/accept_local": "1", device + "/rp_filter": "0", "all/rp_filter": "0"} {
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+key, []byte(value), 0); err != nil {
			return err
		}
	}
	return ip("link set "+device+" mtu 9000 txqueuelen 10000 up", "route add 127.0.0.0/8 dev "+device+" src 127.0.0.1 table 100")
}

func receivePacket(fd int, buf []byte) (release func() error, err error) {
	size, err := unix.Read(fd, buf)
	if err != nil {
		return nil, fmt.Errorf("read from %s: %w", device, err)
	}
	packet := bytes.Clone(buf[:size])
	return func() error {
		if _, err := unix.Write(fd, packet); err != nil {
			return fmt.Errorf("write to %s: %w", device, err)
		}
		return nil
	}, nil
}

func (n *network) exempt(addrs []string) error {
	for _, addr := range addrs {
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			return err
		}
		if err := ip("rule add pref 10 table local dport "+port, "rule add pref 10 table local sport "+port); err != nil {
			return err
		}
		n.undo = append(n.undo, "rule del pref 10", "rule del pref 10")
	}
	return nil
}

func (n *network) close() error { return errors.Join(ip(n.undo...), n.line.close()) }

func ip(commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run ip from iproute2 with %q: %w: %s", commands, err, out)
	}
	return nil
}
