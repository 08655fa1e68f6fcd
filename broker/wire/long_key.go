package wire

import "unicode/utf8"

// An MQTT topic can be longer than a short string. Such a message is stored and routed with its whole key. AMQP 0-9-1 clients get the
// shortened key, and the whole key in a header.
const (
	// FullKeyHeader holds the routing key of a message if that key is longer than 255 bytes.
	FullKeyHeader = "x-full-routing-key"
	// MinShortenedBytes is the least length to which Shorten cuts a string.
	MinShortenedBytes = shortStringMax - (utf8.UTFMax - 1)
)

// Shorten returns the start of s that fits in a short string. It does not split a UTF-8 character.
func Shorten(s string) string {
	if len(s) <= shortStringMax {
		return s
	}
	for end := shortStringMax; end >= MinShortenedBytes; end-- {
		if utf8.RuneStart(s[end]) {
			return s[:end]
		}
	}
	return s[:shortStringMax]
}
