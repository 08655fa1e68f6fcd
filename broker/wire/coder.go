package wire

// coder either reads a method's fields from in or appends them to out, so that each method lists its fields once.
// It is passed and returned by value, because a pointer would escape through the Method interface and cost an allocation.
type coder struct {
	in  *decoder // nil when appending
	out []byte
}

func codeField[T any](c *coder, v *T, read func(*decoder) T, write func([]byte, T) []byte) {
	if c.in != nil {
		*v = read(c.in)
	} else {
		c.out = write(c.out, *v)
	}
}

func (c *coder) octet(v *uint8)       { codeField(c, v, (*decoder).octet, appendOctet) }
func (c *coder) short(v *uint16)      { codeField(c, v, (*decoder).short, appendShort) }
func (c *coder) long(v *uint32)       { codeField(c, v, (*decoder).long, appendLong) }
func (c *coder) longlong(v *uint64)   { codeField(c, v, (*decoder).longlong, appendLonglong) }
func (c *coder) shortstr(v *string)   { codeField(c, v, (*decoder).shortstr, appendShortstr) }
func (c *coder) messageKey(v *string) { codeField(c, v, (*decoder).messageKey, appendShortstr) }
func (c *coder) longstr(v *string)    { codeField(c, v, (*decoder).longstr, appendLongstr) }
func (c *coder) bytes(v *[]byte)      { codeField(c, v, (*decoder).bytes, appendBytes) }
func (c *coder) table(v *Table)       { codeField(c, v, (*decoder).table, appendTable) }

// bits codes up to 8 flags as one octet. The first flag is the lowest bit.
func (c *coder) bits(flags ...*bool) {
	var octet uint8
	if c.in != nil {
		octet = c.in.octet()
		for i, flag := range flags {
			*flag = octet>>i&1 != 0
		}
		return
	}
	for i, flag := range flags {
		octet |= bit(*flag) << i
	}
	c.out = append(c.out, octet)
}
