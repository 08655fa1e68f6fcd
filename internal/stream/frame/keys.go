package frame

import "fmt"

// Key identifies a command.
type Key uint16

// ResponseBit is set in the key of a response.
const ResponseBit Key = 0x8000

// The keys of the requests and of the one-way commands.
const (
	KeyDeclarePublisher Key = iota + 1
	KeyPublish
	KeyPublishConfirm
	KeyPublishError
	KeyQueryPublisherSequence
	KeyDeletePublisher
	KeySubscribe
	KeyDeliver
	KeyCredit
	KeyStoreOffset
	KeyQueryOffset
	KeyUnsubscribe
	KeyCreate
	KeyDelete
	KeyMetadata
	KeyMetadataUpdate
	KeyPeerProperties
	KeySaslHandshake
	KeySaslAuthenticate
	KeyTune
	KeyOpen
	KeyClose
	KeyHeartbeat
	KeyRoute
	KeyPartitions
	KeyConsumerUpdate
	KeyExchangeCommandVersions
	KeyStreamStats
	KeyCreateSuperStream
	KeyDeleteSuperStream
	KeyResolveOffsetSpec
)

var keyNames = [...]string{
	"DeclarePublisher", "Publish", "PublishConfirm", "PublishError", "QueryPublisherSequence", "DeletePublisher", "Subscribe", "Deliver",
	"Credit", "StoreOffset", "QueryOffset", "Unsubscribe", "Create", "Delete", "Metadata", "MetadataUpdate", "PeerProperties", "SaslHandshake",
	"SaslAuthenticate", "Tune", "Open", "Close", "Heartbeat", "Route", "Partitions", "ConsumerUpdate", "ExchangeCommandVersions", "StreamStats",
	"CreateSuperStream", "DeleteSuperStream", "ResolveOffsetSpec",
}

func (k Key) String() string {
	request := k &^ ResponseBit
	switch {
	case request == 0 || int(request) > len(keyNames):
		return fmt.Sprintf("key %#x", uint16(k))
	case request != k:
		return keyNames[request-1] + " response"
	}
	return keyNames[k-1]
}

// correlated reports whether the command begins with a correlation ID.
func (k Key) correlated() bool {
	switch k &^ ResponseBit {
	case KeyPublish, KeyPublishConfirm, KeyPublishError, KeyDeliver, KeyCredit, KeyStoreOffset, KeyMetadataUpdate, KeyTune, KeyHeartbeat:
		return false
	}
	return true
}

// newCommand returns an empty command, or nil if the key or the version is unknown.
func newCommand(key Key, version uint16) Command {
	switch {
	case key == KeyPublish && (version == 1 || version == 2):
		return &Publish{Version: version}
	case key == KeyDeliver && (version == 1 || version == 2):
		return &Deliver{Version: version}
	case version != 1:
		return nil
	case key&ResponseBit != 0:
		return newResponse(key &^ ResponseBit)
	}
	return newRequest(key)
}

// newRequest returns an empty request or one-way command of version 1, or nil if the key is unknown.
func newRequest(key Key) Command {
	switch key {
	case KeyPeerProperties:
		return new(PeerProperties)
	case KeySaslHandshake:
		return new(SaslHandshake)
	case KeySaslAuthenticate:
		return new(SaslAuthenticate)
	case KeyTune:
		return new(Tune)
	case KeyOpen:
		return new(Open)
	case KeyClose:
		return new(Close)
	case KeyHeartbeat:
		return new(Heartbeat)
	case KeyExchangeCommandVersions:
		return new(ExchangeCommandVersions)
	case KeyCreate:
		return new(Create)
	case KeyDelete:
		return new(Delete)
	case KeyMetadata:
		return new(Metadata)
	case KeyMetadataUpdate:
		return new(MetadataUpdate)
	case KeyStreamStats:
		return new(StreamStats)
	case KeyCreateSuperStream:
		return new(CreateSuperStream)
	case KeyDeleteSuperStream:
		return new(DeleteSuperStream)
	case KeyRoute:
		return new(Route)
	case KeyPartitions:
		return new(Partitions)
	case KeyDeclarePublisher:
		return new(DeclarePublisher)
	case KeyDeletePublisher:
		return new(DeletePublisher)
	case KeyPublishConfirm:
		return new(PublishConfirm)
	case KeyPublishError:
		return new(PublishError)
	case KeyQueryPublisherSequence:
		return new(QueryPublisherSequence)
	case KeySubscribe:
		return new(Subscribe)
	case KeyUnsubscribe:
		return new(Unsubscribe)
	case KeyCredit:
		return new(Credit)
	case KeyStoreOffset:
		return new(StoreOffset)
	case KeyQueryOffset:
		return new(QueryOffset)
	case KeyConsumerUpdate:
		return new(ConsumerUpdate)
	case KeyResolveOffsetSpec:
		return new(ResolveOffsetSpec)
	}
	return nil
}

// newResponse returns an empty response to a request, or nil if the request has none.
func newResponse(request Key) Command {
	switch request {
	case KeyPeerProperties:
		return new(PeerPropertiesResponse)
	case KeySaslHandshake:
		return new(SaslHandshakeResponse)
	case KeySaslAuthenticate:
		return new(SaslAuthenticateResponse)
	case KeyTune:
		return new(Tune)
	case KeyOpen:
		return new(OpenResponse)
	case KeyExchangeCommandVersions:
		return new(ExchangeCommandVersionsResponse)
	case KeyMetadata:
		return new(MetadataResponse)
	case KeyStreamStats:
		return new(StreamStatsResponse)
	case KeyRoute:
		return new(RouteResponse)
	case KeyPartitions:
		return new(PartitionsResponse)
	case KeyQueryPublisherSequence:
		return new(QueryPublisherSequenceResponse)
	case KeyCredit:
		return new(CreditResponse)
	case KeyQueryOffset:
		return new(QueryOffsetResponse)
	case KeyConsumerUpdate:
		return new(ConsumerUpdateResponse)
	case KeyResolveOffsetSpec:
		return new(ResolveOffsetSpecResponse)
	case KeyDeclarePublisher, KeyDeletePublisher, KeySubscribe, KeyUnsubscribe, KeyCreate, KeyDelete, KeyClose, KeyCreateSuperStream, KeyDeleteSuperStream:
		return &Response{To: request}
	}
	return nil
}
