// Reads one history of a set from each line of its input, and prints whether Porcupine finds it linearizable.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/big"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// An operation adds the numbers Add to the set, or returns the set as Read. Both have one bit for each number.
type operation struct {
	Call, Return int64
	Add, Read    *big.Int
}

var set = porcupine.Model{
	Init:  func() any { return new(big.Int) },
	Equal: func(a, b any) bool { return a.(*big.Int).Cmp(b.(*big.Int)) == 0 },
	Step: func(state, input, _ any) (bool, any) {
		numbers, op := state.(*big.Int), input.(operation)
		if op.Read != nil {
			return op.Read.Cmp(numbers) == 0, numbers
		}
		return true, new(big.Int).Or(numbers, op.Add)
	},
}

func main() {
	for input := json.NewDecoder(os.Stdin); ; {
		var operations []operation
		if err := input.Decode(&operations); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		var history []porcupine.Operation
		for _, op := range operations {
			history = append(history, porcupine.Operation{Input: op, Call: op.Call, Return: op.Return})
		}
		fmt.Println(porcupine.CheckOperationsTimeout(set, history, time.Minute))
	}
}
