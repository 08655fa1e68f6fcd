package ports

import (
	"net"
	"testing"
)

func TestAddressesAreBelowTheEphemeralRange(t *testing.T) {
	addrs, err := Addresses(9)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range addrs {
		l, err := net.Listen("tcp", a)
		if err != nil {
			t.Error(err)
			continue
		}
		if p := l.Addr().(*net.TCPAddr).Port; p < firstPort || p > lastPort {
			t.Errorf("port %d", p)
		}
		l.Close()
	}
}
