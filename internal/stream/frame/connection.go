package frame

// PeerProperties begins the handshake with the client's properties.
type PeerProperties struct{ Properties map[string]string }

func (*PeerProperties) Key() Key          { return KeyPeerProperties }
func (m *PeerProperties) fields(c *coder) { properties(c, &m.Properties) }

// PeerPropertiesResponse has the server's properties.
type PeerPropertiesResponse struct {
	Code       Code
	Properties map[string]string
}

func (*PeerPropertiesResponse) Key() Key { return KeyPeerProperties | ResponseBit }

func (m *PeerPropertiesResponse) fields(c *coder) {
	number(c, &m.Code)
	properties(c, &m.Properties)
}

// SaslHandshake asks for the SASL mechanisms.
type SaslHandshake struct{}

func (*SaslHandshake) Key() Key      { return KeySaslHandshake }
func (*SaslHandshake) fields(*coder) {}

// SaslHandshakeResponse lists the SASL mechanisms.
type SaslHandshakeResponse struct {
	Code       Code
	Mechanisms []string
}

func (*SaslHandshakeResponse) Key() Key { return KeySaslHandshake | ResponseBit }

func (m *SaslHandshakeResponse) fields(c *coder) {
	number(c, &m.Code)
	texts(c, &m.Mechanisms)
}

// SaslAuthenticate logs in, or renews the credentials of an open connection.
type SaslAuthenticate struct {
	Mechanism string
	Data      []byte
}

func (*SaslAuthenticate) Key() Key { return KeySaslAuthenticate }

func (m *SaslAuthenticate) fields(c *coder) {
	text(c, &m.Mechanism)
	blob(c, &m.Data)
}

// SaslAuthenticateResponse reports the result of a login.
type SaslAuthenticateResponse struct {
	Code      Code
	Challenge string
}

func (*SaslAuthenticateResponse) Key() Key { return KeySaslAuthenticate | ResponseBit }

func (m *SaslAuthenticateResponse) fields(c *coder) {
	number(c, &m.Code)
	if !c.omitted(m.Challenge == "") {
		text(c, &m.Challenge)
	}
}

// Tune proposes or accepts a maximum frame size in bytes and a heartbeat interval in seconds. Clients send it with or without
// ResponseBit.
type Tune struct {
	FrameMax  uint32
	Heartbeat uint32
}

func (*Tune) Key() Key { return KeyTune }

func (m *Tune) fields(c *coder) {
	number(c, &m.FrameMax)
	number(c, &m.Heartbeat)
}

// Open selects a virtual host.
type Open struct{ VHost string }

func (*Open) Key() Key          { return KeyOpen }
func (m *Open) fields(c *coder) { text(c, &m.VHost) }

// OpenResponse has the properties advertised_host and advertised_port.
type OpenResponse struct {
	Code       Code
	Properties map[string]string
}

func (*OpenResponse) Key() Key { return KeyOpen | ResponseBit }

func (m *OpenResponse) fields(c *coder) {
	number(c, &m.Code)
	if !c.omitted(false) {
		properties(c, &m.Properties)
	}
}

// Close ends the connection. Either side may send it.
type Close struct {
	Code   Code
	Reason string
}

func (*Close) Key() Key { return KeyClose }

func (m *Close) fields(c *coder) {
	number(c, &m.Code)
	text(c, &m.Reason)
}

// Heartbeat shows that the sender is alive.
type Heartbeat struct{}

func (*Heartbeat) Key() Key      { return KeyHeartbeat }
func (*Heartbeat) fields(*coder) {}

// ExchangeCommandVersions lists the command versions that the client can receive.
type ExchangeCommandVersions struct{ Versions []CommandVersion }

func (*ExchangeCommandVersions) Key() Key          { return KeyExchangeCommandVersions }
func (m *ExchangeCommandVersions) fields(c *coder) { uncounted(c, &m.Versions, commandVersion) }

// ExchangeCommandVersionsResponse lists the command versions that the server can receive.
type ExchangeCommandVersionsResponse struct {
	Code     Code
	Versions []CommandVersion
}

func (*ExchangeCommandVersionsResponse) Key() Key { return KeyExchangeCommandVersions | ResponseBit }

func (m *ExchangeCommandVersionsResponse) fields(c *coder) {
	number(c, &m.Code)
	list(c, &m.Versions, MaxElements, commandVersion)
}

// CommandVersion is the range of versions of one command.
type CommandVersion struct {
	Key      Key
	Min, Max uint16
}

func commandVersion(c *coder, v *CommandVersion) {
	number(c, &v.Key)
	number(c, &v.Min)
	number(c, &v.Max)
}

// Response is the response to a request whose result is only a code.
type Response struct {
	To   Key // the request's key
	Code Code
}

func (m *Response) Key() Key        { return m.To | ResponseBit }
func (m *Response) fields(c *coder) { number(c, &m.Code) }
