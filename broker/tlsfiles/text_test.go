package tlsfiles_test

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

func FuzzDecodeText(f *testing.F) {
	for _, seed := range []string{"", "pässword 🔑\r\n", "\xff\xfe", "\xff\xfea"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		tlsfiles.DecodeText([]byte(text)) // must not panic
		if !utf8.ValidString(text) || strings.Contains(text, "\ufeff") {
			return
		}
		var little, big []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			little, big = binary.LittleEndian.AppendUint16(little, unit), binary.BigEndian.AppendUint16(big, unit)
		}
		for _, file := range [][]byte{[]byte(text), []byte("\ufeff" + text), little, big} {
			if got := tlsfiles.DecodeText(file); string(got) != text {
				t.Errorf("DecodeText(%q) = %q, want %q", file, got, text)
			}
		}
	})
}
