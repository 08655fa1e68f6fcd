package varint

import "encoding/binary"

// AppendUvarints appends each number as an unsigned varint.
func AppendUvarints(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// AppendBool appends the byte that Reader.Bool reads.
func AppendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// AppendString appends a uvarint length and the string, which Reader.Bytes reads.
func AppendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// AppendList appends a uvarint count and the elements.
func AppendList[T any](dst []byte, list []T, element func(*T, []byte) []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for i := range list {
		dst = element(&list[i], dst)
	}
	return dst
}

// ReadList decodes the output of AppendList. Each element must take at least elementBytes bytes. An empty list is nil.
func ReadList[T any](r *Reader, elementBytes int, element func(*Reader) T) []T {
	n := r.Count(elementBytes)
	if n == 0 {
		return nil
	}
	list := make([]T, n)
	for i := range list {
		list[i] = element(r)
	}
	return list
}

// ReadEnum reads a byte with a value from 1 to last.
func ReadEnum[T ~uint8](r *Reader, last T) T {
	v := T(r.Byte())
	if v == 0 || v > last {
		r.Fail()
	}
	return v
}
