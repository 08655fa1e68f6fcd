package tlsfiles

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"os"
	"unicode/utf16"
)

// DecodeText returns a certificate, key, password or other text file as UTF-8 without byte order marks.
// Windows editors add the mark, and redirection in Windows PowerShell writes UTF-16 with one.
// Concatenated files, such as a certificate chain, also have marks at the start of later lines.
func DecodeText(file []byte) []byte {
	const mark = '\ufeff'
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(file) == 0 || len(file)%2 != 0 || order.Uint16(file) != mark {
			continue
		}
		units := make([]uint16, len(file)/2)
		for i := range units {
			units[i] = order.Uint16(file[2*i:])
		}
		file = []byte(string(utf16.Decode(units)))
	}
	return bytes.ReplaceAll(bytes.TrimPrefix(file, []byte(string(mark))), []byte("\n"+string(mark)), []byte("\n"))
}

// ReadText is os.ReadFile followed by DecodeText.
func ReadText(path string) ([]byte, error) {
	file, err := os.ReadFile(path)
	return DecodeText(file), err
}

// LoadKeyPair is tls.LoadX509KeyPair for files in any encoding that DecodeText accepts.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	return (&Files{Cert: certFile, Key: keyFile}).pair()
}
