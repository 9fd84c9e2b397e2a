// Loaded into a program with `node --import`, to move its wall clock by CLOCK_SHIFT_MS.
const now = Date.now.bind(Date)
const shiftMs = Number(process.env['CLOCK_SHIFT_MS'])

Date.now = () => now() + shiftMs
