package streamfile

// VerifyBytes estimates the memory that the verification of a file takes.
func VerifyBytes(id ID) int64 { return windowBytes + int64(id.Size)/(blockTarget/2)*indexEntry }

// VerifyContent is like Store.Verify for a copy of a file that is elsewhere. It reads the header, the index, and then the rest in order.
func VerifyContent(id ID, read ReadFunc, pace Pace) error {
	_, err := verify(id, read, pace)
	return err
}
