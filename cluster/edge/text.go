package edge

import "strings"

// validText makes an error message safe for a protobuf string field. The message may quote a routing key or header with arbitrary bytes,
// and invalid UTF-8 would make the whole reply fail to encode.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
