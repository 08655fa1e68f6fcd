package wire10

// SASLCode is the result of authentication.
type SASLCode uint8

// The results of authentication.
const (
	SASLOK      SASLCode = iota
	SASLAuth             // the credentials are wrong
	SASLSys              // a system error
	SASLSysPerm          // a permanent system error
	SASLSysTemp          // a transient system error
)

// SASLMechanisms lists the mechanisms that the server offers.
type SASLMechanisms struct{ Mechanisms []Symbol }

func (*SASLMechanisms) Code() uint64 { return CodeSASLMechanisms }

func (p *SASLMechanisms) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeSASLMechanisms)
	w.put(appendSymbols(w.b, p.Mechanisms))
	return w.end()
}

// SASLInit selects a mechanism.
type SASLInit struct {
	Mechanism       Symbol
	InitialResponse []byte // nil means absent
	Hostname        string
}

func (*SASLInit) Code() uint64 { return CodeSASLInit }

func (p *SASLInit) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeSASLInit)
	w.put(AppendSymbol(w.b, p.Mechanism))
	w.binary(p.InitialResponse)
	w.string(p.Hostname)
	return w.end()
}

// SASLChallenge is the server's request for more data.
type SASLChallenge struct{ Challenge []byte }

func (*SASLChallenge) Code() uint64 { return CodeSASLChallenge }

func (p *SASLChallenge) Append(dst []byte) []byte {
	return appendWithBinary(dst, CodeSASLChallenge, p.Challenge)
}

// SASLResponse is the client's response to a challenge.
type SASLResponse struct{ Response []byte }

func (*SASLResponse) Code() uint64 { return CodeSASLResponse }

func (p *SASLResponse) Append(dst []byte) []byte {
	return appendWithBinary(dst, CodeSASLResponse, p.Response)
}

// SASLOutcome ends authentication.
type SASLOutcome struct {
	Result         SASLCode
	AdditionalData []byte
}

func (*SASLOutcome) Code() uint64 { return CodeSASLOutcome }

func (p *SASLOutcome) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeSASLOutcome)
	w.put(AppendUbyte(w.b, uint8(p.Result)))
	w.binary(p.AdditionalData)
	return w.end()
}

func (f *fields) sasl() Performative {
	switch f.code {
	case CodeSASLMechanisms:
		return &SASLMechanisms{f.must("sasl-server-mechanisms").symbols()}
	case CodeSASLInit:
		return &SASLInit{f.must("mechanism").symbol(), f.binary(), f.string()}
	case CodeSASLChallenge:
		return &SASLChallenge{f.must("challenge").binary()}
	case CodeSASLResponse:
		return &SASLResponse{f.must("response").binary()}
	case CodeSASLOutcome:
		return &SASLOutcome{readUnsigned(f.must("code"), SASLSysTemp, "SASL code").Value, f.binary()}
	}
	f.expect(false, "a performative")
	return nil
}
