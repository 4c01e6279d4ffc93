import { expect, test } from 'vitest';

import { locate, statementAt } from '../src/worksheet/text';

test('an error keeps what follows its caret', () => {
  const error = '<sql>:1:8: no column\n    SELECT xy\n           ^^\njob 7 was submitted before, and goes on';
  expect(locate(error, 'SELECT xy', 0)).toEqual({ message: 'no column\njob 7 was submitted before, and goes on', offset: 7 });
});

test('the statement at the cursor ends at no semicolon in text, in a comment or in a statement set', () => {
  const set = 'EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT CASE WHEN x THEN 1 END; INSERT INTO b SELECT 2; END;';
  const text = `-- a; b\nSELECT ';';  \n${set}\nSELECT 3`;
  const at = (cursor: number) => text.slice(statementAt(text, cursor).from, statementAt(text, cursor).to);
  expect([0, 12, text.indexOf('  \n') + 1, text.indexOf('INTO b'), text.length].map(at)).toEqual([...Array(3).fill("SELECT ';';"), set, 'SELECT 3']);
});
