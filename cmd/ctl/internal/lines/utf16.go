package lines

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// decode returns the input, converted to UTF-8 if it starts with a UTF-16 byte order mark. Windows PowerShell writes such files.
func decode(r io.Reader) (*bufio.Reader, error) {
	in := bufio.NewReaderSize(r, 64<<10)
	start, err := in.Peek(2)
	switch {
	case err == io.EOF:
	case err != nil:
		return nil, err
	case string(start) == "\xff\xfe":
		return bufio.NewReader(&utf16Reader{in: in, order: binary.LittleEndian}), nil
	case string(start) == "\xfe\xff":
		return bufio.NewReader(&utf16Reader{in: in, order: binary.BigEndian}), nil
	}
	return in, nil
}

var errInvalidUTF16 = errors.New("the input starts as UTF-16, but has an incomplete character; it may be truncated or mix encodings")

// utf16Reader converts UTF-16 to UTF-8. It fails on invalid input, where other decoders would substitute U+FFFD and so change a message.
type utf16Reader struct {
	in      *bufio.Reader
	order   binary.ByteOrder
	unit    [2]byte
	pending []byte // converted, but not yet returned
}

// Read returns at most one character, so that it never waits for input beyond the end of a line.
func (u *utf16Reader) Read(p []byte) (int, error) {
	if len(u.pending) == 0 {
		r, err := u.readUnit()
		if err != nil {
			return 0, err
		}
		if utf16.IsSurrogate(r) {
			low, err := u.readUnit()
			if err != nil && err != io.EOF {
				return 0, err
			}
			if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
				return 0, errInvalidUTF16
			}
		}
		u.pending = utf8.AppendRune(u.pending, r)
	}
	n := copy(p, u.pending)
	u.pending = append(u.pending[:0], u.pending[n:]...)
	return n, nil
}

func (u *utf16Reader) readUnit() (rune, error) {
	_, err := io.ReadFull(u.in, u.unit[:])
	switch err {
	case nil:
		return rune(u.order.Uint16(u.unit[:])), nil
	case io.ErrUnexpectedEOF:
		return 0, errInvalidUTF16
	}
	return 0, err
}
