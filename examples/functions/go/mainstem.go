// The interface to the host.

package main

// result sets a result that is a STRING, BYTES or JSON.
//
//go:wasmimport mainstem_v1 result
func result(value string)

// null makes the result NULL.
//
//go:wasmimport mainstem_v1 null
func null()

// fail reports an error of this row.
//
//go:wasmimport mainstem_v1 fail
func fail(message string)

// String arguments point into this buffer. To keep one after the call, use strings.Clone.
var buffer []byte

//go:wasmexport mainstem_buffer
func reserve(length int32) *byte {
	if int(length) >= len(buffer) {
		buffer = make([]byte, length+1)
	}
	return &buffer[0]
}

func main() {}
