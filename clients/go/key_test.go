package consign

import "testing"

func TestOnlyHalfOfASurrogatePairIsRefused(t *testing.T) {
	for text, isValid := range map[string]bool{
		`"\ud83d\ude00"`:       true,
		`"\uD83D\uDE00\ufffd"`: true,
		`"\\ud83d"`:            true,
		`"\n\\"`:               true,
		`"\ud83d"`:             false,
		`"\ude00\ud83d"`:       false,
		`"\ud83d\u0041"`:       false,
		`"\ud83d\\ude00"`:      false,
		`"\\\ud83d"`:           false,
		`"\ud83d\ude00\ude00"`: false,
		`"\ud8`:                false,
	} {
		if _, _, err := parse([]byte(text)); (err == nil) != isValid {
			t.Errorf("%s: got the error %v", text, err)
		}
	}
}
