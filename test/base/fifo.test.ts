import test from 'ava'
import { Fifo } from '../../src/base/fifo.js'
import { SeededRandom } from '../../src/base/random.js'

test('a queue agrees with an array while it runs empty, grows and is compacted', (t) => {
  const random = new SeededRandom(1)
  const fifo = new Fifo<number>()
  const model: number[] = []
  let next = 0

  for (const countMax of [2, 40, 3_000, 5]) {
    for (let round = 0; round < 20; round++) {
      for (let count = random.nextUint32() % countMax; count > 0; count--) {
        fifo.push(next)
        model.push(next++)
      }
      const count = random.nextUint32() % countMax
      const shifted = Array.from({ length: count }, () => fifo.shift())

      t.is(shifted.join(), Array.from({ length: count }, () => model.shift()).join())
      t.deepEqual(
        [fifo.length, fifo.peek(), fifo.at(1), fifo.at(model.length), [...fifo].join()],
        [model.length, model[0], model[1], undefined, model.join()],
      )
    }
  }
})
