package ports

import (
	"net/netip"
	"os"
	"os/exec"
	"testing"
)

func TestAnotherProcessCannotReserveAnAddress(t *testing.T) {
	const parentAddress = "WARREN_TEST_PARENT_ADDRESS"
	if addr := os.Getenv(parentAddress); addr != "" {
		if reserved, err := reserve(int(netip.MustParseAddrPort(addr).Port())); reserved || err != nil {
			t.Errorf("reserve(%s) = %v, %v; want false, nil", addr, reserved, err)
		}
		return
	}
	addr, err := Address()
	if err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), parentAddress+"="+addr)
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
