# A whole guest for a migration: it counts, writes each number to the second sector of its disk, and
# halts for ever if it reads back another one.
.code16
  xor %ax, %ax
  mov %ax, %ds
  mov %ax, %es
  xor %esi, %esi
next:
  inc %esi
  mov %esi, 0x8000
  mov $0x0301, %ax
  call disk
  movl $0, 0x8000
  mov $0x0201, %ax
  call disk
  cmp 0x8000, %esi
  je next
halt:
  cli
  hlt
disk:
  mov $0x8000, %bx
  mov $0x0002, %cx
  mov $0x0080, %dx
  int $0x13
  jc halt
  ret
.org 510
.word 0xaa55
