package packet

import "testing"

// FuzzPeekVersion checks that PeekVersion agrees with the parser, and never waits for more than a whole packet.
func FuzzPeekVersion(f *testing.F) {
	for _, v := range []Version{V31, V311, V5, 6} {
		f.Add((&Connect{Version: v, ClientID: "c"}).Append(nil))
	}
	f.Add([]byte{0x10, 0x01, 0x00})
	f.Fuzz(func(t *testing.T, b []byte) {
		v, ok := PeekVersion(b)
		h, complete, _ := ParseHeader(V31, b)
		if !complete || h.Type != CONNECT || h.PacketSize() > len(b) {
			return
		}
		var c Connect
		if err := c.Parse(b[h.Size:h.PacketSize()]); !ok || (err == nil && v != c.Version) {
			t.Errorf("got %v, %t; the parser has %v, %v", v, ok, c.Version, err)
		}
	})
}
