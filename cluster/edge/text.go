package edge

import "strings"

// validText prepares an error text for a protobuf string. Such a text can quote a routing key or a header,
// and a single byte that is not UTF-8 would make the whole reply fail to encode.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
