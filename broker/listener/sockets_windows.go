package listener

// readable is never called on Windows, where only warrenctl is built. It imports this package for its types.
func readable(uintptr) bool { return false }
