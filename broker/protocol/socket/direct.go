package socket

// directBytes is the size above which a separate write costs less than a copy.
const directBytes = 32 << 10

// Packets appends complete, encoded packets. It writes large ones without copying them.
func (o *Output) Packets(encoded []byte) {
	if len(encoded) <= directBytes {
		o.B = append(o.B, encoded...)
		return
	}
	o.Flush()
	o.write(encoded)
}
