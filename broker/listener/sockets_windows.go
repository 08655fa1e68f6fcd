package listener

// readable is never called on Windows. Only warrenctl is built there, and it imports this package just for its types.
func readable(uintptr) bool { return false }
