//go:build system

package stream

import "github.com/warrenmq/warren/test/compat/transcript"

const (
	laterRelease = "Warren follows RabbitMQ's development branch, which has changed since 4.2.5"
	withCode     = "RabbitMQ's connection process crashes, and Warren reports the error"
)

func differs(reason, rabbitMQ, warren string) transcript.Difference {
	return transcript.Difference{Reason: reason, Reference: rabbitMQ, Warren: warren}
}

var (
	emptyStatistics = differs(laterRelease, `"committed_chunk_id=-1"`, `"committed_chunk_id=-1" "committed_offset=-1"`)
	unknownFrame    = differs(withCode, "a is closed", `a < Close 13 "unknown frame"`)
)

// differences lists the deliberate differences from RabbitMQ by scenario.
var differences = map[string][]transcript.Difference{
	"unknown virtual host": {
		differs("the protocol's grammar has the properties in every response to Open", "OpenResponse 12", "OpenResponse 12 []"),
	},
	"command versions":  {differs(laterRelease, "Route 1-1", "ResolveOffsetSpec 1-1, Route 1-1")},
	"ResolveOffsetSpec": {differs(laterRelease, `Close 13 "unknown frame"`, "ResolveOffsetSpecResponse 1 start{4 0}")},
	"create with invalid names": {
		differs("AMQP 0-9-1 cannot address a queue whose name exceeds 255 bytes", "bytes) []\na < CreateResponse 1\n", "bytes) []\na < CreateResponse 17\n"),
	},
	"create with invalid arguments": {
		differs(withCode, "a is closed", "a < CreateResponse 17"),
		differs("a negative size is invalid, as it is over AMQP", "a < CreateResponse 1\n", "a < CreateResponse 17\n"),
	},
	"permissions": {
		emptyStatistics,
		differs(laterRelease, `configure < MetadataResponse ["$s: 1, has a leader"]`, `configure < MetadataResponse ["$s: 16, leader 0xffff, replicas []"]`),
	},
	"statistics":            {emptyStatistics, differs(laterRelease, `"committed_chunk_id=1"`, `"committed_chunk_id=1" "committed_offset=1"`)},
	"invalid super streams": {differs("an invalid argument gets the same code as in Create", "Response 15", "Response 17")},
	"super stream permissions": {
		differs(laterRelease, `PartitionsResponse 1 ["$part"]`, "PartitionsResponse 16 []"),
		differs(laterRelease, `RouteResponse 1 ["$part"]`, "RouteResponse 16 []"),
	},
	"deduplication": {
		differs("a declaration fences the reference's earlier publisher, whose connection may be lost",
			"a < 7 confirmed", "a < MetadataUpdate 6 \"$s\"\na < 7 confirmed"),
	},
	"truncated Publish":   {unknownFrame},
	"unknown offset type": {unknownFrame},
	"invalid sub-batches": {differs("Warren checks sub-batches, because consumers of other protocols must be able to read them", "confirmed", "error 17")},
	"stored offsets":      {differs("storing an offset uses up no offsets of the stream", "offset 4:", "offset 1:")},
	"names of stored offsets": {
		differs("an offset needs a name", "\"\" \"$s\"\nb < QueryOffsetResponse 1 1", "\"\" \"$s\"\nb < QueryOffsetResponse 19 0"),
	},
	"sub-batches to AMQP 0-9-1": {
		differs("RabbitMQ silently skips compressed sub-batches", "1] \"y\"\n", `1] "y"
AMQP < exchange="" key="$s" id="" type="" headers=map[x-stream-offset:2] "x"
AMQP < exchange="" key="$s" id="" type="" headers=map[x-stream-offset:3] "y"
`),
	},
	"other bytes to AMQP 0-9-1": {
		differs("one entry that is not AMQP 1.0 must not block all AMQP consumers",
			"AMQP consumer is closed with code 541", `AMQP < exchange="" key="$s" id="" type="" headers=map[x-stream-offset:0] "end"`),
	},
}
