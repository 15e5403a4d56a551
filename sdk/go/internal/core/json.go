package core

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// maxLevels is how deep a result may be: one level less than a frame.
	maxLevels = 32
	// Without the extension the peer may be Tay itself, which ends the connection for a frame beyond these.
	tayFrameLevels = 32
	tayFrameValues = 10_000
	// maxValuesV1 is how many values a result may have there.
	maxValuesV1      = 9_990
	maxKeyBytes      = 4_096
	maxIntegerDigits = 4_300
)

// Marshal returns the JSON text of a value. Characters stay as they are, also those that matter in HTML.
func Marshal(value any) (json.RawMessage, error) {
	if text, ok := value.(json.RawMessage); ok && text != nil {
		return text, nil
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n")), nil
}

// Encode returns the JSON text of a value, or an error that names the part that has none.
func Encode(value any) (json.RawMessage, error) {
	text, err := Marshal(value)
	if err != nil {
		path, cause := locate(reflect.ValueOf(value), "$", err)
		return nil, fmt.Errorf("%s: %w", path, cause)
	}
	return text, nil
}

// Check returns why a broker, or a peer behind it, could not read a text, or nil.
func Check(text json.RawMessage, extension bool) error {
	if !json.Valid(text) || !utf8.Valid(text) {
		return errors.New("it is not JSON in UTF-8")
	}
	if !extension {
		return checkValues(text, tayFrameLevels-1, maxValuesV1)
	}
	return checkValues(text, maxLevels, len(text))
}

// checkForTay returns why Tay could not read a request with these fields, or nil.
func checkForTay(fields map[string]any) error {
	const envelopeValues = 3
	text, err := Marshal(fields)
	if err != nil {
		return err
	}
	return checkValues(text, tayFrameLevels, tayFrameValues-envelopeValues)
}

// EncodeChecked is Encode and Check for what a broker with the extension gets.
func EncodeChecked(value any) (json.RawMessage, error) {
	text, err := Encode(value)
	if err == nil {
		err = Check(text, true)
	}
	return text, err
}

// locate finds the value inside another one that cannot become JSON.
func locate(value reflect.Value, path string, cause error) (string, error) {
	for value.Kind() == reflect.Pointer || value.Kind() == reflect.Interface {
		value = value.Elem()
	}
	// A value that contains itself has no end.
	if len(path) > 1_000 {
		return path[:100] + "…", errors.New("is nested too deeply, or contains itself")
	}
	try := func(member reflect.Value, name string) (string, error, bool) {
		if !member.CanInterface() {
			return "", nil, false
		}
		_, err := json.Marshal(member.Interface())
		if err == nil {
			return "", nil, false
		}
		at, cause := locate(member, path+name, err)
		return at, cause, true
	}
	switch value.Kind() {
	case reflect.Struct:
		for i := range value.NumField() {
			name, _, _ := strings.Cut(value.Type().Field(i).Tag.Get("json"), ",")
			if name == "-" {
				continue
			}
			if name == "" {
				name = value.Type().Field(i).Name
			}
			if at, cause, found := try(value.Field(i), "."+name); found {
				return at, cause
			}
		}
	case reflect.Map:
		for _, key := range value.MapKeys() {
			if at, cause, found := try(value.MapIndex(key), fmt.Sprintf(".%v", key)); found {
				return at, cause
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range value.Len() {
			if at, cause, found := try(value.Index(i), "["+strconv.Itoa(i)+"]"); found {
				return at, cause
			}
		}
	}
	return path, cause
}

// checkValues finds in valid JSON what the protocol forbids beyond the grammar: other peers could not read it.
func checkValues(text []byte, maxDepth, maxValues int) error {
	type level struct {
		isObject, atKey bool
		names           map[string]bool
	}
	// Levels below the open ones keep their maps for the next container.
	var levels []level
	depth, values := 0, 0
	for i := 0; i < len(text); i++ {
		c := text[i]
		var top *level
		if depth > 0 {
			top = &levels[depth-1]
		}
		switch c {
		case ' ', '\t', '\r', '\n', ':':
			continue
		case ',':
			top.atKey = top.isObject
			continue
		case '}', ']':
			depth--
			continue
		case '"':
			end, err := stringEnd(text, i)
			if err != nil {
				return err
			}
			name := text[i : end+1]
			i = end
			if top != nil && top.atKey {
				top.atKey = false
				var key string
				if err := json.Unmarshal(name, &key); err != nil {
					return err
				}
				if len(key) > maxKeyBytes {
					return fmt.Errorf("a key has %d bytes; the limit is %d", len(key), maxKeyBytes)
				}
				if top.names[key] {
					return fmt.Errorf("the key %q is there twice", key)
				}
				top.names[key] = true
				continue
			}
		case '{', '[':
			if depth == len(levels) {
				levels = append(levels, level{names: map[string]bool{}})
			}
			levels[depth].isObject, levels[depth].atKey = c == '{', c == '{'
			clear(levels[depth].names)
			depth++
		default:
			end := i
			for end < len(text) && !bytes.ContainsRune([]byte(",]} \t\r\n"), rune(text[end])) {
				end++
			}
			if err := checkNumber(string(text[i:end])); err != nil {
				return err
			}
			i = end - 1
		}
		values++
		if depth > maxDepth || (depth == maxDepth && c != '{' && c != '[') {
			return fmt.Errorf("it has more than %d levels", maxDepth)
		}
		if values > maxValues {
			return fmt.Errorf("it has more than %d values", maxValues)
		}
	}
	return nil
}

// stringEnd returns the index of the closing quote of the string that begins at start.
func stringEnd(text []byte, start int) (int, error) {
	for i := start + 1; ; i++ {
		if text[i] == '"' {
			return i, nil
		}
		if text[i] != '\\' {
			continue
		}
		i++
		if text[i] != 'u' {
			continue
		}
		first := escaped(text[i-1:])
		i += 4
		if !utf16.IsSurrogate(first) {
			continue
		}
		if utf16.DecodeRune(first, escaped(text[i+1:])) == utf8.RuneError {
			return 0, errors.New("a text has half a surrogate pair")
		}
		i += 6
	}
}

// escaped reads `\uXXXX`; 0 where there is none.
func escaped(text []byte) rune {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0
	}
	code, _ := strconv.ParseUint(string(text[2:6]), 16, 16)
	return rune(code)
}

// checkNumber refuses a number that other peers cannot hold. The words true, false and null pass.
func checkNumber(text string) error {
	if len(text) < 300 && !strings.ContainsAny(text, "eE") {
		return nil
	}
	if !strings.ContainsAny(text, ".eE") {
		if len(strings.TrimPrefix(text, "-")) > maxIntegerDigits {
			return fmt.Errorf("a number has more than %d digits", maxIntegerDigits)
		}
		return nil
	}
	if _, err := strconv.ParseFloat(text, 64); errors.Is(err, strconv.ErrRange) {
		return fmt.Errorf("the number %.20s… is too large", text)
	}
	return nil
}
