// Functions for card numbers and their holders.
package main

import "strings"

// luhn reports whether the check digit of a number is right.
//
//go:wasmexport luhn
func luhn(number string) bool {
	sum := 0
	for index := range len(number) {
		digit := number[len(number)-1-index] - '0'
		if digit > 9 {
			fail("a card number has only digits")
			return false
		}
		weighted := int(digit) << (index % 2)
		sum += weighted/10 + weighted%10
	}
	return sum%10 == 0
}

// initials gives the first character of each word, or NULL if there is none.
//
//go:wasmexport initials
func initials(name string) {
	var letters []rune
	for _, word := range strings.Fields(name) {
		letters = append(letters, []rune(word)[0])
	}
	if letters == nil {
		null()
	} else {
		result(string(letters))
	}
}

// addDigits adds the digits of a text to a total.
//
//go:wasmexport add_digits
func addDigits(total int64, number string) int64 {
	for _, character := range number {
		if '0' <= character && character <= '9' {
			total += int64(character - '0')
		}
	}
	return total
}
