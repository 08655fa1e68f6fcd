package wire10

import (
	"fmt"
	"math"
	"strings"
)

// The numeric descriptors of the standard's types.
const (
	CodeOpen                  = 0x10
	CodeBegin                 = 0x11
	CodeAttach                = 0x12
	CodeFlow                  = 0x13
	CodeTransfer              = 0x14
	CodeDisposition           = 0x15
	CodeDetach                = 0x16
	CodeEnd                   = 0x17
	CodeClose                 = 0x18
	CodeError                 = 0x1d
	CodeReceived              = 0x23
	CodeAccepted              = 0x24
	CodeRejected              = 0x25
	CodeReleased              = 0x26
	CodeModified              = 0x27
	CodeSource                = 0x28
	CodeTarget                = 0x29
	CodeCoordinator           = 0x30
	CodeDeclare               = 0x31
	CodeDischarge             = 0x32
	CodeDeclared              = 0x33
	CodeTransactionalState    = 0x34
	CodeSASLMechanisms        = 0x40
	CodeSASLInit              = 0x41
	CodeSASLChallenge         = 0x42
	CodeSASLResponse          = 0x43
	CodeSASLOutcome           = 0x44
	CodeHeader                = 0x70
	CodeDeliveryAnnotations   = 0x71
	CodeMessageAnnotations    = 0x72
	CodeProperties            = 0x73
	CodeApplicationProperties = 0x74
	CodeData                  = 0x75
	CodeSequence              = 0x76
	CodeValue                 = 0x77
	CodeFooter                = 0x78

	codeUnknown = math.MaxUint64
)

var descriptorCodes = map[string]uint64{
	"amqp:open:list":                  CodeOpen,
	"amqp:begin:list":                 CodeBegin,
	"amqp:attach:list":                CodeAttach,
	"amqp:flow:list":                  CodeFlow,
	"amqp:transfer:list":              CodeTransfer,
	"amqp:disposition:list":           CodeDisposition,
	"amqp:detach:list":                CodeDetach,
	"amqp:end:list":                   CodeEnd,
	"amqp:close:list":                 CodeClose,
	"amqp:error:list":                 CodeError,
	"amqp:received:list":              CodeReceived,
	"amqp:accepted:list":              CodeAccepted,
	"amqp:rejected:list":              CodeRejected,
	"amqp:released:list":              CodeReleased,
	"amqp:modified:list":              CodeModified,
	"amqp:source:list":                CodeSource,
	"amqp:target:list":                CodeTarget,
	"amqp:coordinator:list":           CodeCoordinator,
	"amqp:declare:list":               CodeDeclare,
	"amqp:discharge:list":             CodeDischarge,
	"amqp:declared:list":              CodeDeclared,
	"amqp:transactional-state:list":   CodeTransactionalState,
	"amqp:sasl-mechanisms:list":       CodeSASLMechanisms,
	"amqp:sasl-init:list":             CodeSASLInit,
	"amqp:sasl-challenge:list":        CodeSASLChallenge,
	"amqp:sasl-response:list":         CodeSASLResponse,
	"amqp:sasl-outcome:list":          CodeSASLOutcome,
	"amqp:header:list":                CodeHeader,
	"amqp:delivery-annotations:map":   CodeDeliveryAnnotations,
	"amqp:message-annotations:map":    CodeMessageAnnotations,
	"amqp:properties:list":            CodeProperties,
	"amqp:application-properties:map": CodeApplicationProperties,
	"amqp:data:binary":                CodeData,
	"amqp:amqp-sequence:list":         CodeSequence,
	"amqp:amqp-value:*":               CodeValue,
	"amqp:footer:map":                 CodeFooter,
}

// Name returns the AMQP 1.0 type name for a numeric descriptor, such as "attach".
func Name(code uint64) string {
	for symbol, c := range descriptorCodes {
		if c == code {
			return strings.Split(symbol, ":")[1]
		}
	}
	if code == codeUnknown || code > 0xff { // the 8 bytes of a large code could be misplaced text, such as a password
		return "unknown type"
	}
	return fmt.Sprintf("descriptor 0x%x", code)
}

// described returns r's descriptor code and value, converting a symbolic descriptor to its code. The code is codeUnknown if
// the symbol is unknown or r has no descriptor.
func described(r Raw) (code uint64, value Raw) {
	descriptor, value, _ := r.Described()
	switch descriptor.Type() {
	case TypeUlong:
		code, _ = descriptor.Uint()
		return code, value
	case TypeSymbol:
		symbol, _ := descriptor.Text()
		if code, ok := descriptorCodes[string(symbol)]; ok {
			return code, value
		}
	}
	return codeUnknown, value
}
