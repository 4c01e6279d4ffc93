import { expect, test } from 'vitest';

import { locate } from '../src/worksheet/text';

test('an error keeps what follows its caret', () => {
  const error = '<sql>:1:8: no column\n    SELECT xy\n           ^^\njob 7 was submitted before, and goes on';
  expect(locate(error, 'SELECT xy', 0)).toEqual({ message: 'no column\njob 7 was submitted before, and goes on', offset: 7 });
});
