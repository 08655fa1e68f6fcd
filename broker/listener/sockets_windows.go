package listener

// readable is never called on Windows. The only Windows binary is warrenctl, which needs only this package's types.
func readable(uintptr) bool { return false }
