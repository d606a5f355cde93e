;; A guest with one export for each way to behave.
(module
  (import "mainstem_v1" "result" (func $result (param i32 i32)))
  (import "mainstem_v1" "fail" (func $fail (param i32 i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  (memory (export "memory") 1)
  (table 1 funcref)
  (global $calls (mut i32) (i32.const 0))
  (data (i32.const 0) "\ffnot today")
  (func (export "mainstem_buffer") (param i32) (result i32) (i32.const 100))

  (func (export "bytes") (param i32 i32) (call $result (local.get 0) (local.get 1)))
  (func (export "i32") (param i32) (result i32) (local.get 0))
  (func (export "i64") (param i64) (result i64) (local.get 0))
  (func (export "f64") (param f64) (result f64) (local.get 0))
  ;; Its fuel grows with the second argument.
  (func (export "slow_add") (param $sum i32) (param $n i32) (result i32)
    (loop
      (local.set $sum (i32.add (local.get $sum) (i32.const 1)))
      (br_if 0 (local.tee $n (i32.sub (local.get $n) (i32.const 1)))))
    (local.get $sum))

  (func $counter (export "counter") (result i32)
    (global.set $calls (i32.add (global.get $calls) (i32.const 1)))
    (global.get $calls))
  (func (export "wears_out") (result i32)
    (if (i32.gt_u (call $counter) (i32.const 1)) (then (unreachable)))
    (i32.const 7))

  (func (export "leaks") (result i32) (drop (memory.grow (i32.const 100))) (memory.size))

  (func (export "fails") (call $fail (i32.const 1) (i32.const 9)))
  (func (export "traps") (unreachable))
  (func (export "exits") (call $exit (i32.const 3)))
  (func (export "silent"))
  (func (export "no_utf8") (call $result (i32.const 0) (i32.const 1)))
  (func (export "outside") (call $result (i32.const -1) (i32.const -1)))

  (func (export "loops") (loop (br 0)))
  (func (export "floods") (loop (call $result (i32.const 0) (i32.const 65536)) (br 0)))
  (func $recurses (export "recurses") (call $recurses))
  (func (export "grows") (loop (drop (memory.grow (i32.const 300))) (br 0)))
  (func (export "grows_table") (loop (drop (table.grow 0 (ref.null func) (i32.const 3000000))) (br 0))))
