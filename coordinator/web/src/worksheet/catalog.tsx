/** Catalogs, databases, tables and columns. Each level is read when it is opened. */

import { useEffect, useState } from 'preact/hooks';

import { Loading } from '../parts';
import { list, type Cells } from './gateway';
import { quoted } from './text';

const LEVELS = ['SHOW CATALOGS', 'SHOW DATABASES FROM', 'SHOW TABLES FROM', 'DESCRIBE'];

interface Props {
  path: string[];
  /** Changes when a statement may have changed the catalog. */
  version: unknown;
}

export function Catalog({ path, version }: Props) {
  const [rows, setRows] = useState<Cells[] | string>();
  const statement = `${LEVELS[path.length]} ${path.map(quoted).join('.')}`;
  useEffect(() => {
    let isWanted = true;
    void list(statement)
      .catch((error: Error) => error.message)
      .then(found => isWanted && setRows(found));
    return () => void (isWanted = false);
  }, [statement, version]);
  if (typeof rows !== 'object') return <Loading error={rows} />;
  return (
    <ul>
      {rows.length === 0 && <li class="quiet">empty</li>}
      {rows.map(([name, type]) => (
        <li key={name}>
          {path.length + 1 < LEVELS.length ? (
            <Branch path={[...path, name ?? '']} version={version} />
          ) : (
            <>
              {name} <span class="quiet">{type}</span>
            </>
          )}
        </li>
      ))}
    </ul>
  );
}

function Branch({ path, version }: Props) {
  const [isOpen, setOpen] = useState(path.every(name => name.startsWith('default_')));
  return (
    <details open={isOpen} onToggle={event => setOpen(event.currentTarget.open)}>
      <summary>{path.at(-1)}</summary>
      {isOpen && <Catalog path={path} version={version} />}
    </details>
  );
}
