package node

// Deprecated: Use DataDir.
type Folder = DataDir

// Deprecated: Use OpenDataDir.
func OpenFolder(path, name string) (*DataDir, error) { return OpenDataDir(path, name) }
