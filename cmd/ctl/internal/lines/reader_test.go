package lines

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

func asUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// readAll returns each line as number=text, followed by the error.
func readAll(in io.Reader, maxBytes int) (got string) {
	r := NewReader(in, maxBytes)
	for {
		text, err := r.Next()
		if err != nil {
			return got + err.Error()
		}
		got += fmt.Sprintf("%d=%s|", r.Line(), text)
	}
}

func TestReaderSplitsFilesAsUsersSaveThem(t *testing.T) {
	const limit = 100_000
	long, windows := strings.Repeat("x", limit), "\ufeffé😀\r\n\r\n\u0a0a\r\n"
	for name, c := range map[string]struct{ input, want string }{
		"empty":                    {"", "EOF"},
		"no final newline":         {"a\nb", "1=a|2=b|EOF"},
		"one byte":                 {"a", "1=a|EOF"},
		"CRLF":                     {"a\r\nb\r\r\n", "1=a|2=b|EOF"},
		"CR":                       {"a\r\rb\r", "1=a|3=b|EOF"},
		"CR inside a line":         {"a\rb\nc\rd", "1=a\rb|2=c\rd|EOF"},
		"blank lines and spaces":   {"\n \t\n a \n\n", "3= a |EOF"},
		"concatenated files":       {"\ufeffa\n\ufeffb\n", "1=a|2=b|EOF"},
		"Latin-1":                  {"caf\xe9\n", "1=caf\xe9|EOF"},
		"UTF-16LE":                 {asUTF16(binary.LittleEndian, windows), "1=é😀|3=\u0a0a|EOF"},
		"UTF-16BE":                 {asUTF16(binary.BigEndian, windows), "1=é😀|3=\u0a0a|EOF"},
		"truncated UTF-16":         {"\xff\xfea\x00\n\x00b\x00c", "1=a|line 2: the input starts as UTF-16"},
		"unpaired surrogate":       {"\xff\xfe\x3d\xd8a\x00", "line 1: the input starts as UTF-16"},
		"UTF-16 without a BOM":     {asUTF16(binary.LittleEndian, "a\nb"), "line 1: found a NUL byte"},
		"a line at the limit":      {"\ufeff" + long + "\r\nb", "1=" + long + "|2=b|EOF"},
		"a line beyond the limit":  {"a\n" + long + "x\n", "1=a|line 2: the line is too long"},
		"a line far beyond limits": {long + long + long, "line 1: the line is too long"},
	} {
		for _, in := range []io.Reader{strings.NewReader(c.input), iotest.OneByteReader(strings.NewReader(c.input))} {
			if got := readAll(in, limit); !strings.HasPrefix(got, c.want) {
				t.Errorf("%s: got %.80q, want %.80q", name, got, c.want)
			}
		}
	}
}

func TestReadErrorYieldsNoPartialLine(t *testing.T) {
	in := io.MultiReader(strings.NewReader("a\nhalf"), iotest.ErrReader(errors.New("broken")))
	if got := readAll(in, 100); got != "1=a|line 2: broken" {
		t.Error(got)
	}
}
