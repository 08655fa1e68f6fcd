package topology

const (
	// SuperStreamArgument is true for an exchange that was created as a super stream.
	SuperStreamArgument = "x-super-stream"
	// PartitionOrder is the binding argument that numbers the partitions of a super stream.
	PartitionOrder = "x-stream-partition-order"
)

// CheckSuperStream refuses an exchange that is clearly not a super stream, given its bindings to streams. Applications can declare a super
// stream step by step, so the exchange needs SuperStreamArgument only if it has no partitions.
func CheckSuperStream(x *Exchange, toStreams []*Binding) error {
	const format = "%v is not a super stream: "
	r := exchangeNamed(x.VHost, x.Name)
	switch {
	case x.Type != Direct:
		return refuse(ErrPreconditionFailed, format+"its type is %s, not direct", r, x.Type)
	case len(toStreams) == 0 && x.Arguments[SuperStreamArgument] != true:
		return refuse(ErrPreconditionFailed, format+"no stream is bound to it", r)
	}
	for _, b := range toStreams {
		named := b.Destination == x.Name+"-"+b.RoutingKey
		if !named && b.Arguments[PartitionOrder] == nil {
			return refuse(ErrPreconditionFailed, format+"stream '%s' is bound to it without %s; unbind that stream, or delete the exchange and "+
				"the streams separately", r, b.Destination, PartitionOrder)
		}
	}
	return nil
}
