package listener

// readable is a stub that lets the package compile on Windows. The only Windows binary is warrenctl, which never calls it.
func readable(uintptr) bool { return false }
