package budget

import "reflect"

// SizeOf estimates the memory of a decoded field table or field value, such as the arguments of a queue.
func SizeOf(value any) int64 { return sizeOf(reflect.ValueOf(value)) }

// sizeOf uses reflection because each protocol has its own named types for tables and arrays.
func sizeOf(v reflect.Value) (bytes int64) {
	const boxBytes, mapBytes, entryBytes = 16, 288, 48
	switch v.Kind() {
	case reflect.Interface:
		return boxBytes + sizeOf(v.Elem())
	case reflect.String:
		return int64(v.Len())
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return int64(v.Len())
		}
		for i := range v.Len() {
			bytes += boxBytes + sizeOf(v.Index(i))
		}
	case reflect.Map:
		if v.Len() > 0 {
			bytes = mapBytes
		}
		for entry := v.MapRange(); entry.Next(); {
			bytes += entryBytes + sizeOf(entry.Key()) + sizeOf(entry.Value())
		}
	}
	return bytes
}
